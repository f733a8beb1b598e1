package summary

import (
	"cmp"
	"fmt"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// describe returns a phrase for what happened, to be shown after the actor's name, such as "withdraws the request". It
// also fills in the fields of row that depend on the kind of event, such as the user's reason. For a host's report, use
// describeReport instead.
func describe(ev event.Event, row *Event) (what string) {
	switch e := ev.(type) {
	case *event.RequestFiled:
		return describeRequest(e, row)
	case *event.DecisionFiled:
		row.Detail = string(e.Verdict)
		d := Body[statement.Decision](e.Proof)
		row.Why = d.Reason
		if e.Verdict == statement.Approve {
			row.signed = &d.Head
		}
		return row.Detail
	case *event.RequestApproved:
		return "approved"
	case *event.RequestDenied:
		return "denied"
	case *event.RequestWithdrawn:
		row.Why = Body[statement.End](e.Proof).Reason
		return "withdraws the request"
	case *event.RequestExpired:
		row.Why = EndReason(e.Why)
		return "expired"
	case *event.PolicyAdopted:
		if e.StoppedBy != "" {
			return fmt.Sprintf("policy revision %d: %s stops the waiting revision; the policy is unchanged", e.Revision, e.StoppedBy)
		}
		if e.Overtakes {
			return fmt.Sprintf("policy revision %d, which discards the waiting revision", e.Revision)
		}
		return fmt.Sprintf("policy revision %d", e.Revision)
	case *event.PolicyAnnounced:
		if len(e.Stewards) > 0 {
			return fmt.Sprintf("policy revision %d is waiting; it takes effect at %s unless a steward stops it", e.Revision, e.From)
		}
		return fmt.Sprintf("custodians sign policy revision %d instead of the stewards; it takes effect at %s", e.Revision,
			e.From)
	case *event.PolicyForked:
		return fmt.Sprintf("a second, different policy was signed as revision %d", e.Revision)
	case *event.RevisionProposed:
		return fmt.Sprintf("proposes policy revision %d", e.Revision)
	case *event.RevisionSigned:
		return fmt.Sprintf("the proposed policy revision %d has %s", e.Revision,
			count(len(e.Proof.Signatures), "signature", "signatures"))
	case *event.RevisionDeclined:
		row.Why = Body[statement.Decision](e.Proof).Reason
		if e.Withdrawn {
			return fmt.Sprintf("withdraws the proposed policy revision %d", e.Revision)
		}
		return fmt.Sprintf("declines the proposed policy revision %d", e.Revision)
	case *event.HostEnrolled:
		if TokenIn(e.Proof).Replaces != "" {
			return "replaces its identity key"
		}
		return "joins" + poolText(e.Proof)
	case *event.HostRenewed:
		if e.Returned {
			return "rejoins" + poolText(e.Proof)
		}
		return "renews its enrolment in" + poolText(e.Proof)
	case *event.HostDropped:
		if e.Why.IsZero() {
			return fmt.Sprintf("host %s leaves pool %s: it stopped reporting", e.Host, e.Pool)
		}
		return fmt.Sprintf("host %s leaves pool %s: %s", e.Host, e.Pool, e.Why)
	case *event.HostRemoved:
		return fmt.Sprintf("removes host %s: %s", e.Host,
			Body[statement.Removal](e.Proof).Why)
	case *event.KeysBlocked:
		return "blocks " + blockText(e.Proof)
	case *event.KeysUnblocked:
		return "unblocks " + blockText(e.Proof)
	case *event.SubjectBlocked:
		return "blocks " + subjectBlockText(e.Proof)
	case *event.SubjectUnblocked:
		return "unblocks " + subjectBlockText(e.Proof)
	case *event.BrokerAdded:
		as := "as a voter"
		if e.Watching {
			as = "as a non-voting broker"
		}
		return fmt.Sprintf("adds broker %s, disk %s, %s", e.Broker, e.Disk, as)
	case *event.BrokerRemoved:
		return fmt.Sprintf("removes broker %s, disk %s", e.Broker,
			cmp.Or(string(e.Disk), "of a founding member"))
	case *event.RulesRaised:
		return fmt.Sprintf("raises the cluster's rules version to %d", e.Rules)
	case *event.EpochBegun:
		return fmt.Sprintf("restores the brokers from a backup, starting epoch %d: %s", e.Epoch,
			Body[statement.Restore](e.Proof).Why)
	case *event.StatementRefused:
		row.Detail = string(e.Statement)
		return fmt.Sprintf("refused: %s: %s", e.Statement, e.Why)
	case *event.GrantOpened:
		g := e.Grant
		row.Role = g.Role
		row.Hosts = g.Hosts
		row.Labels = g.Labels
		row.Duration = g.Until.Sub(g.From)
		if g.Command != "" {
			row.CommandAs = statement.Account(text.Join(g.Accounts, ","))
		}
		return fmt.Sprintf("may use %s%s on %s until %s", g.Role, row.forCommand(), text.Join(Where(g.Hosts, g.Labels), ","), g.Until)
	case *event.GrantReturned:
		row.Why = Body[statement.End](e.Proof).Reason
		return "ends the grant early"
	case *event.GrantRevoked:
		row.Why = revocationReason(e)
		return "revoked"
	case *event.GrantReviewed:
		row.Why = Body[statement.Review](e.Proof).Reason
		return "reviewed" + ownNote(e.Own)
	case *event.EntryReviewed:
		row.Why = Body[statement.Review](e.Proof).Reason
		return "reviewed " + BreakglassID(e.Session, e.Host) + ownNote(e.Own)
	case *event.GrantStarted:
		return "started"
	case *event.RenewalAsked:
		row.Role = e.Role
		row.Why = Body[statement.Renewal](e.Proof).Reason
		return fmt.Sprintf("requests eligibility for %s until %s", e.Role, e.Until)
	case *event.FactorEnrolled:
		return "enrols a TOTP secret"
	case *event.FactorReset:
		row.Why = Body[statement.Factor](e.Proof).Reason
		return "resets the TOTP secret of " + string(e.Of)
	case *event.DiskFilling:
		return fmt.Sprintf("broker %s has disk space left for %s", e.Broker, count(int(e.Days), "day", "days"))
	case *event.FactorsResealed:
		return fmt.Sprintf("the TOTP secrets of %s were re-encrypted for the current brokers",
			count(len(e.Seeds), "user", "users"))
	case *event.ProviderKeysChanged:
		return providerKeysText(e.Set)
	case *event.GrantAlerted:
		return fmt.Sprintf("the role responds to the alert %s: %s", e.Rule, e.Action)
	case *event.AlertsAcknowledged:
		a := Body[statement.Acknowledgement](e.Proof)
		row.Why = a.Reason
		return "acknowledges" + ownNote(a.Own) + " " + strings.Trim(fmt.Sprint(a.Alerts), "[]")
	case *event.EligibilityReviewed:
		a := Body[statement.Attestation](e.Proof)
		row.Role = a.Role
		row.Why = a.Reason
		answer := "remove"
		if a.Keep {
			answer = "keep"
		}
		return fmt.Sprintf("reviews %s: %s %s", a.Role, answer, text.Join(a.People, ","))
	case *event.DrillAnnounced:
		d := Body[statement.Drill](e.Proof)
		row.Hosts = []statement.HostName{d.On}
		return fmt.Sprintf("announces a break-glass drill of %s on %s",
			text.Join(d.Custodians, ","), d.On)
	case *event.RecordArchived:
		a := Body[statement.Archive](e.Proof)
		return fmt.Sprintf(
			"archived the first %d events, up to %s; brokers may now drop them", a.Size, a.Until)
	case *event.BudgetSpent:
		return describeSpent(e)
	case *event.RefusalsSummed:
		return describeRefusals(e)
	case *event.NotifyTested:
		return "sends a test notification"
	case *event.GrantLapsed:
		return "lapsed" // do not reword: scripts and SIEM rules match this released value
	case *event.CertificateIssued:
		return "certificate for " + e.Key.Label()
	default:
		return string(ev.Head().Kind)
	}
}

func describeRequest(e *event.RequestFiled, row *Event) string {
	r := Body[statement.Request](e.Proof)
	row.Person = r.Person
	row.Role = r.Role
	row.Hosts = r.Hosts
	row.Labels = r.Labels
	row.Duration = r.Duration
	row.Ticket = r.Ticket
	row.Why = r.Reason
	row.requested = r.Policy.Revision
	row.signed = &r.Head
	row.Command = r.Command.Text
	row.CommandAs = r.Command.Account
	row.Input = r.Command.Input
	what := "requests " + string(e.Role) + row.forCommand() + WithInput(row.Input)
	if r.At != 0 {
		what += " from " + r.At.String()
	}
	return what
}

func providerKeysText(set policy.KeySet) string {
	var ids []string
	for _, key := range set.Keys {
		ids = append(ids, cmp.Or(key.ID, "a key without an id"))
	}
	return fmt.Sprintf("the identity provider's keys at %s are now: %s", set.From.URL, Some(ids, ", "))
}

// SubjectText describes, for display, the SSO user or workload identity that a statement.SubjectBlock blocks.
func SubjectText(of statement.Person, issuer statement.IssuerName, subject string) string {
	if subject == "" {
		return "workload identity " + string(of)
	}
	return fmt.Sprintf("%s, subject %s at %s", of, subject, issuer)
}

func subjectBlockText(p statement.Proof) string {
	b := Body[statement.SubjectBlock](p)
	return SubjectText(b.Of, b.Issuer, b.Subject) + ": " + b.Why
}

func blockText(p statement.Proof) string {
	b := Body[statement.Block](p)
	var keys []string
	for _, key := range b.Keys {
		keys = append(keys, key.Label())
	}
	return fmt.Sprintf("%s of %s: %s", strings.Join(keys, ", "), b.Of, b.Why)
}

func describeReport(report statement.Report, missed uint64) string {
	what := reportText(report)
	if report.Account != "" && !report.What.Entry() && report.What != statement.SessionRecorded {
		what += " for " + string(report.Account)
	}
	if status := ExitOf(report); status != nil {
		what += ", " + ExitText(status)
	}
	switch {
	case missed >= statement.UnknownReports:
		what = "the host stopped uncleanly, and reports before this one may be lost; " + what
	case missed > 0:
		what = count(missed, "report", "reports") + " before this one never arrived; " + what
	}
	return what
}

// reportText describes a host's report.
func reportText(r statement.Report) string {
	switch r.What {
	case statement.LogRefused:
		return "rejected a broker's audit log: " + r.Why
	case statement.GrantEnded:
		if r.IsCaughtUp() {
			return "has sent all reports from before the end"
		}
		why := append([]string{cmp.Or(r.Why, "over")}, statement.NotesIn(r)...)
		return fmt.Sprintf("ended %s and %s: %s", count(r.Sessions, "session", "sessions"),
			count(r.Processes, "process", "processes"), strings.Join(why, "; "))
	case statement.SessionRecorded:
		return anchorText(r)
	case statement.ReportsBatched:
		return batchText(r)
	case statement.ReportsSummed:
		return "counted " + SumText(r)
	case statement.CommandRan:
		if IsApprovedRun(r) {
			return "started the approved command"
		}
		return "sudo ran: " + r.Command
	case statement.ResidueFound:
		return leftoversText(r.LeftBehind())
	case statement.HostReady:
		if r.IsPowerOff() {
			return "powering off"
		}
		return fmt.Sprintf("%s, version %s: %s", r.Mode, r.Version, cmp.Or(strings.Join(r.Items, "; "), "ready"))
	case statement.HostKeysChanged:
		return "now presents " + KeysText(r.HostKeys)
	case statement.CommandRequested:
		if r.Asked == nil { // possible only in a forged audit log
			return "requested: sudo " + r.Command
		}
		return fmt.Sprintf("requested %s: sudo -u %s %s", r.Asked.Role, r.Asked.As, r.Command)
	case statement.HostEntered:
		return fmt.Sprintf("%s: session began, %s: %s", r.Session, BreakglassKind(r), strings.Join(r.Items, "; "))
	case statement.HostLeft:
		return fmt.Sprintf("%s: session ended: %s", r.Session, cmp.Or(strings.Join(r.Items, "; "), "no sudo commands"))
	case statement.HostDrilled:
		return "break-glass drill: " + cmp.Or(strings.Join(r.Items, "; "), "passed")
	case statement.HostPrivileges:
		return "standing privileges: " + cmp.Or(strings.Join(r.Items, "; "), "none")
	default:
		return "session " + string(r.What)
	}
}

// anchorText describes the progress of a recording from a SessionRecorded report.
func anchorText(r statement.Report) string {
	if r.Anchor == nil || r.Anchor.Pieces == 0 {
		return fmt.Sprintf("session %s is not recorded: %s", r.Session, cmp.Or(r.Why, "the host gave no reason"))
	}
	text := fmt.Sprintf("recorded session %s in %s", r.Session, count(r.Anchor.Pieces, "chunk", "chunks"))
	if !r.Anchor.Last {
		text += " so far"
	}
	if r.Anchor.Gaps > 0 {
		text += ", with " + count(r.Anchor.Gaps, "gap", "gaps")
	}
	if r.Why != "" {
		text += ": " + r.Why
	}
	return text
}

func count[N int | uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

func leftoversText(r statement.Residue) string {
	items := strings.Join(r.Items(), "; ")
	if r.Cleared != "" {
		return "found changes, " + items
	}
	return "found changes left behind: " + items
}

// The kinds of access without a grant.
const (
	ByBreakglass = "break-glass"
	ByConsole    = "console"
	ByGap        = "gap" // a session may have been missed, because the host's break-glass records have a gap
)

// BreakglassID returns the ID of a break-glass session: e-N@HOST.
func BreakglassID(session string, host statement.HostName) string {
	return session + "@" + string(host)
}

// IsBreakglass reports whether an ID belongs to a break-glass session or a drill, rather than a request or grant.
func IsBreakglass(id string) bool { return strings.HasPrefix(id, "e-") || strings.HasPrefix(id, "d-") }

// DrillID returns the ID of a break-glass drill, given the event index of its first announcement.
func DrillID(first uint64) string { return fmt.Sprint("d-", first) }

// BreakglassKind returns how a host was entered: ByBreakglass, ByConsole, or ByGap if the host does not know.
func BreakglassKind(r statement.Report) string {
	switch r.Service {
	case "sshd":
		return ByBreakglass
	case "login":
		return ByConsole
	}
	return ByGap
}

// KeysText names the ssh keys of a host.
func KeysText(keys []statement.Key) string {
	var all []string
	for _, key := range keys {
		all = append(all, key.Fingerprint())
	}
	if len(all) == 1 {
		return "the SSH host key " + all[0]
	}
	return "the SSH host keys " + strings.Join(all, ", ")
}

// ownNote returns the text to append if a user reviewed or acknowledged their own activity, and otherwise "".
func ownNote(isOwn bool) string {
	if isOwn {
		return " (their own)"
	}
	return ""
}
