package evidence

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/eventcheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Access is a grant or break-glass session in an evidence folder. Its Remarks say what is wrong with it.
type Access struct {
	*accesscheck.Access
	holds []string
	dir   fs.FS
	files map[recordingKey]string
}

type recordingKey struct {
	host    statement.HostName
	id      statement.RecordingID
	session string
}

func (a *Access) addSentence(format string, args ...any) {
	a.holds = append(a.holds, fmt.Sprintf(format, args...))
}

func (a *Access) remark(kind accesscheck.Kind, format string, args ...any) {
	a.Remarks = append(a.Remarks, accesscheck.Remark{Kind: kind, Text: fmt.Sprintf(format, args...)})
}

// verifyAccess works out what the folder's events prove about one grant or break-glass session.
func (f *Folder) verifyAccess(listed listedAccess) *Access {
	a := &Access{dir: f.files.fs, files: map[recordingKey]string{}}
	in := accesscheck.Input{ID: listed.ID, Chain: f.chain.WithKeys(nil), Host: f.contents.Question.Host, Now: f.contents.Copied,
		// The next three values come from the auditor and cannot be verified; see Verdict.Limits.
		Adopted: f.contents.Adopted, LoggedUnder: listed.LoggedUnder, AllHosts: listed.AllHosts}

	var own []event.Event
	for _, index := range slices.Concat(f.contents.ProviderKeys, listed.Events) {
		e := f.events[index]
		in.Events = append(in.Events, e)
		if accessOf(e) == listed.ID {
			own = append(own, e)
		}
	}
	for _, n := range listed.Removals {
		in.Removals = append(in.Removals, f.removals[n])
	}
	for _, rec := range listed.Recordings {
		in.Listed = append(in.Listed, rec.Listed)
		if rec.File != 0 {
			a.files[recordingKey{rec.Host, rec.ID, rec.Session}] = recordingFile(rec.File)
		}
	}

	a.Access = accesscheck.Open(in)
	if !f.contents.AllReports {
		a.Remarks = slices.DeleteFunc(a.Remarks, isReportGap)
		for _, hole := range listed.Holes {
			hole.Kind = accesscheck.ReportsMissing
			a.Remarks = append(a.Remarks, hole)
		}
	}
	if f.contents.Disputed {
		a.remark(accesscheck.Unconfirmed, "the policy history is forked: %s has seen two different revisions %d, both "+
			"signed by stewards", f.manifest.Person,
			f.chain.Ref().Revision)
	}

	if a.From == 0 { // no start time means that verification failed; a.Remarks says why
		return a
	}

	if a.Grant != nil {
		f.describeGrant(a, own)
	}
	for _, r := range a.Reports() {
		a.describeReport(r)
	}

	checked := eventcheck.Access{Grant: a.Grant, Own: own, LacksCauses: f.manifest.Format < causesFormat}
	for _, index := range listed.Causes {
		checked.Causes = append(checked.Causes, f.events[index])
	}
	rows := summary.NewFollower(f.chain)
	checked.Check(hostverify.Trust{Chain: f.chain}, func(e event.Event, wrong error) {
		switch {
		case wrong == nil:
			a.describeMFA(rows, e)
			f.describeEnd(a, e)
		case errors.Is(wrong, eventcheck.ErrOtherBreakglassSession):
			a.remark(accesscheck.Unconfirmed, "event %d does not prove that %s was reviewed: %v", e.Head().Index, a.ID, wrong)
		default:
			a.remark(accesscheck.Forged, "event %d failed verification: %v", e.Head().Index, wrong)
		}
	})
	return a
}

// describeGrant verifies the grant under the policy of its time, and describes its request and approvals.
func (f *Folder) describeGrant(a *Access, own []event.Event) {
	var opened *event.GrantOpened
	isEnded := false
	for _, e := range own {
		switch e := e.(type) {
		case *event.GrantOpened:
			opened = e
		case *event.GrantReturned, *event.GrantRevoked, *event.GrantLapsed:
			isEnded = true
		}
	}

	if opened == nil {
		a.remark(accesscheck.Unapproved, "the folder lacks the event in which brokers opened %s", a.ID)
		return
	}
	if _, err := a.Proof.AsOpened(opened.Grant); err != nil {
		return // a.Remarks already has this error
	}

	then := a.Proof.Chain()
	d := a.Proof.Dossier()
	checked, _ := broker.CheckDossier(then, d) // cannot fail, because Prove has accepted d
	r := checked.Request
	g := opened.Grant
	a.addSentence("%s requested %s on %s at %s, signing with %s: %q", r.Person, r.Role,
		strings.Join(summary.Where(r.Hosts, r.Labels), ", "), r.Created, signedWith(r.Signer.Key, r.SignedIn), r.Reason)
	f.doubtSignIn(then, r.Head)
	if r.Ticket != "" {
		a.addSentence("The request refers to the ticket %q.", r.Ticket)
	}
	if r.Extends != "" {
		a.addSentence("It extends %s.", r.Extends)
	}

	f.describeApprovals(a, then, d, checked)
	a.addSentence("Revision %d of the policy proves the grant: %s may use %s on %s from %s until %s.", then.Ref().Revision, g.Person,
		g.Role, strings.Join(summary.Where(g.Hosts, g.Labels), ", "), g.From, g.Until)
	if r.IsCommand() {
		a.addSentence("It allowed only this command, once, as %s: %s", r.Command.Account, r.Command.Text)
		if r.Command.Input != "" {
			a.addSentence("Its input was: %q", r.Command.Input)
		}
	} else {
		a.addSentence("The role allowed: %s.", strings.Join(policyfile.Gives(checked.Role), "; "))
	}
	if _, err := broker.Prove(f.chain, d); err != nil {
		a.addSentence("The newest revision in this folder, %d, would no longer grant it: %v.", f.chain.Ref().Revision, err)
	}

	if !isEnded {
		a.remark(accesscheck.Running, "the folder does not contain the end of %s: more may have happened afterwards", a.ID)
	}
	if g.HasOpenHosts() {
		f.doubt("That it covers every host of a grant by label. It covers the hosts whose reports or recordings the " +
			"brokers provided.")
	}
}

func (f *Folder) describeApprovals(a *Access, then policy.Chain, d broker.Dossier, checked broker.CheckedDossier) {
	if checked.Role.Emergency && checked.NeedsNoApproval() {
		a.addSentence("It was granted without approval: this is an emergency role, which is reviewed afterwards.")
	} else if checked.NeedsNoApproval() {
		a.addSentence("The policy required no approval.")
	}

	// DropApprovals is used here only to list the approvals; the callback drops none.
	var counted []broker.Approval
	checked.DropApprovals(func(approval broker.Approval) bool {
		counted = append(counted, approval)
		return false
	})

	for _, approval := range counted {
		at := slices.IndexFunc(d.Decisions, func(p statement.Proof) bool { return p.Hash() == approval.Decision })
		decision, o, err := broker.OpenStatement[statement.Decision](then, d.Decisions[at])
		if err != nil {
			continue
		}
		a.addSentence("%s approved at %s, signing with %s%s", approval.Person, approval.Created,
			signedWith(o.Signers[0].Key, approval.SignIn), because(decision.Reason))
		f.doubtSignIn(then, decision.Head)
	}
}

// describeMFA says which MFA came with a verified request or approval. It ignores other events.
func (a *Access) describeMFA(rows *summary.Follower, e event.Event) {
	row, _ := rows.Row(e)
	if mfa := summary.MFAOf(e, row); mfa.Proven {
		a.addSentence("Signatures prove the MFA of %s: %s.", row.Actor, mfa)
	} else if mfa.Method != policy.NoFactor {
		a.addSentence("The MFA of %s is unverified: %s.", row.Actor, mfa)
	}
}

func signedWith(key statement.Key, s *policy.SignIn) string {
	if key.IsPasskey() {
		return "the passkey " + key.Fingerprint()
	}
	if s == nil {
		return key.Fingerprint()
	}
	return fmt.Sprintf("%s, logged in with SSO at %s as %q", key.Fingerprint(), s.Issuer, s.Subject)
}

func because(reason string) string {
	if reason == "" {
		return "."
	}
	return fmt.Sprintf(": %q", reason)
}

// doubtSignIn adds a caveat to the verdict if the folder cannot prove that an SSO token's signing key belonged to the
// identity provider. That is the case for a key that brokers fetched from the provider, because such a key is not in
// the signed policy.
func (f *Folder) doubtSignIn(then policy.Chain, head statement.Head) {
	issuer := then.Current().Issuers[head.SignIn.Issuer]
	if key, err := claims.KeyOfToken(then, head.SignIn); err == nil && issuer.KeysURL != "" {
		f.doubt("That the key %q, which signed the SSO token of %s, belonged to %s. The brokers report that they "+
			"fetched it from %s (unverified); the identity provider can confirm this.", key.ID, head.Person, head.SignIn.Issuer, issuer.KeysURL)
	}
}

// describeEnd adds a sentence about a verified event to the description of a grant or session. It handles the later events,
// such as the end, a review or an added key.
func (f *Folder) describeEnd(a *Access, e event.Event) {
	switch e := e.(type) {
	case *event.GrantLapsed:
		a.addSentence("It expired at the end of its window (reported by the brokers, unverified).")
	case *event.GrantAlerted:
		a.addSentence("The alert %s was raised for it at %s (reported by the brokers, unverified).", e.Rule, e.At)
	case *event.GrantRevoked:
		if e.Proof == nil {
			a.addSentence("The brokers report (unverified) that it was revoked at %s%s", e.At, because(summary.Reason(e)))
		} else {
			f.describeSigned(a, e, "signed its revocation")
		}
	case *event.GrantReturned:
		f.describeSigned(a, e, "returned it with a signed message")
	case *event.GrantReviewed:
		f.describeSigned(a, e, "signed a review")
	case *event.EntryReviewed:
		did := "signed a review"
		if span := summary.Body[statement.Review](e.Proof).Span; span != nil {
			did = fmt.Sprintf("signed one review for all break-glass and console sessions in the events %d to %d", span.First, span.Last)
		}
		f.describeSigned(a, e, did)
	case *event.CertificateIssued:
		if e.Proof != nil {
			f.describeSigned(a, e, "added the key "+e.Key.Fingerprint())
		}
	}
}

func (f *Folder) describeSigned(a *Access, e event.Event, did string) {
	p, _ := event.ProofOf(e)
	o, _ := statement.Open(p) // package eventcheck has verified the message and its signer
	then, _ := identify(f.chain, o)
	head := o.Body.Header()
	f.doubtSignIn(then, head)
	a.addSentence("%s %s at %s%s", head.Person, did, head.Created, because(summary.Of(e).Why))
}

// describeReport describes a report that a host signed.
func (a *Access) describeReport(r statement.Report) {
	var what string
	switch items := strings.Join(r.Items, "; "); r.What {
	case statement.SessionOpened:
		what = fmt.Sprintf("session %s began, through %s as %s", r.Session, r.Service, r.Account)
	case statement.SessionClosed:
		what = fmt.Sprintf("session %s ended", r.Session)
		if a.Grant != nil && a.Grant.Command != "" {
			what += ", " + summary.ExitText(summary.ExitOf(r))
		}
	case statement.SessionRefused:
		what = fmt.Sprintf("it refused %s as %s: %s", r.Service, r.Account, r.Why)
	case statement.CommandRan:
		what = fmt.Sprintf("sudo ran as %s: %s", r.Account, r.Command)
		if summary.IsApprovedRun(r) {
			what = "the approved command started"
		}
	case statement.ReportsSummed:
		what = "it counted " + summary.SumText(r)
	case statement.GrantEnded:
		if r.IsCaughtUp() {
			a.addSentence("%s signed a report that it had sent all reports from before the end.", r.Host)
			return
		}
		what = fmt.Sprintf("the grant ended; sessions terminated: %d", r.Sessions)
	case statement.ResidueFound:
		what = "these changes were left behind: " + items
	case statement.HostEntered:
		what = strings.TrimSuffix(fmt.Sprintf("a session without a grant (%s) began as %s: %s", summary.BreakglassKind(r), r.Account,
			items), ": ")
	case statement.HostLeft:
		what = strings.TrimSuffix("the session ended: "+items, ": ")
	default:
		return
	}
	a.addSentence("%s signed a report that at %s %s", r.Host, r.At, what)
}
