package hostverify

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Grant is a grant that was verified for an audit. Some policy revision allowed it, but the current revision may not.
type Grant struct {
	trust Trust
	// The same signed messages can give different grants under different policy revisions. proofs[0] is the grant under
	// the oldest revision that allows it. If the brokers logged a different but valid version, Grant.AsOpened appends
	// that version.
	proofs      []proof
	revisions   Revisions
	continued   []broker.GrantID // the grant and its extensions
	from, until statement.Time
}

// proof is one version of a grant, with the signed messages and the policy history from which it was computed.
type proof struct {
	grant     broker.Grant
	dossier   broker.Dossier
	chain     policy.Chain
	requested uint64 // the revision that the request names
}

var errNoGrant = errors.New("no grant was proved")

// ProveGrant verifies a grant for an audit, whether or not the grant has ended. It uses the oldest policy revision that
// allows the grant. That gives the longest window, because later revisions can only shorten it. Every approval must
// also pass CheckApprovals.
//
// To verify users' SSO tokens, it may use the identity provider keys that the brokers wrote to the audit log. That is
// safe even if the brokers logged false keys. Hosts fetch the provider's keys themselves, so a forged token could not
// have opened a session.
func ProveGrant(t Trust, d broker.Dossier) (Grant, error) {
	d.Ended = nil
	p, err := t.firstProof(d, func(broker.Grant) bool { return true })
	if err == nil {
		err = CheckApprovals(t, d)
	}
	if err != nil {
		return Grant{}, err
	}
	g := Grant{trust: t, proofs: []proof{p}, continued: []broker.GrantID{p.grant.ID}, from: p.grant.From, until: p.grant.Until}
	g.revisions = Revisions{p.requested, t.newest()}
	return g, nil
}

// firstProof computes the grant from its signed messages under each policy revision since the request, oldest first. It
// returns the first valid result for which the callback returns true.
func (t Trust) firstProof(d broker.Dossier, fits func(broker.Grant) bool) (proof, error) {
	request, _, first := broker.OpenStatement[statement.Request](t.Chain, d.Request)
	if first != nil {
		return proof{}, first
	}

	for revision := request.Policy.Revision; revision <= t.newest(); revision++ {
		then := t.withLoggedKeys(revision)
		g, err := broker.Prove(then, d)
		if err == nil && fits(g) {
			return proof{g, d, then, request.Policy.Revision}, nil
		}
		if err == nil {
			err = errors.New("they prove a different user, role, hosts, accounts or time window")
		}
		// Report the error from the oldest revision, unless its kind is Unavailable. That kind only means that an
		// approval refers to a newer revision than was tried, so the error from a later revision is more useful.
		if first == nil || broker.KindOf(first) == broker.Unavailable {
			first = err
		}
	}
	return proof{}, first
}

// CheckApprovals returns an error if a grant proof contains an approval that was not valid under any revision since the
// request.
//
// An approval can limit a grant to fewer hosts or less time. Hosts apply those limits even if the approval is invalid,
// because less access is safe. For an auditor it is not safe: the audit would skip the activity on the other hosts, or
// in the remaining time.
func CheckApprovals(t Trust, d broker.Dossier) error {
	request, _, err := broker.OpenStatement[statement.Request](t.Chain, d.Request)
	if err != nil {
		return err
	}

	for _, p := range d.Decisions {
		decision, _, err := broker.OpenStatement[statement.Decision](t.Chain, p)
		if err != nil {
			return err
		}

		alone := broker.Dossier{Request: d.Request, Decisions: []statement.Proof{p}}
		isValid := decision.Verdict != statement.Approve
		for revision := max(request.Policy.Revision, decision.Policy.Revision); !isValid && revision <= t.newest(); revision++ {
			checked, err := broker.CheckDossier(t.withLoggedKeys(revision), alone)
			if err == nil {
				checked.DropApprovals(func(broker.Approval) bool { isValid = true; return false })
			}
		}
		if !isValid {
			return fmt.Errorf("it has an approval in the name of %s, whose signer could not approve this request", decision.Person)
		}
	}
	return nil
}

// AsOpened compares g with the grant that the brokers logged in their GrantOpened event. The two can differ
// legitimately, because brokers may have used a later policy revision, or have dropped the approval of a blocked user.
// AsOpened fails unless g's signed messages also prove the logged version.
//
// The result covers the hosts and times of both versions, so brokers cannot hide activity by logging a narrower grant.
func (g Grant) AsOpened(opened broker.Grant) (Grant, error) {
	if len(g.proofs) == 0 {
		return Grant{}, errNoGrant
	}

	fits := func(p broker.Grant) bool {
		return p.Person == opened.Person && p.Role == opened.Role && p.Admin == opened.Admin && slices.Equal(p.Hosts, opened.Hosts) &&
			maps.Equal(p.Labels, opened.Labels) && p.From == opened.From && p.Until == opened.Until && givesSame(p, opened)
	}
	if fits(g.Body()) {
		return g, nil
	}

	d := g.proofs[0].dossier
	p, err := g.trust.firstProof(d, fits)
	for i := 0; err != nil && i < len(d.Decisions); i++ {
		fewer := d
		fewer.Decisions = slices.Delete(slices.Clone(d.Decisions), i, i+1)
		if without, refused := g.trust.firstProof(fewer, fits); refused == nil {
			p = without
			err = nil
		}
	}
	if err != nil {
		return Grant{}, err
	}

	g.proofs = []proof{g.proofs[0], p}
	g.from = min(g.from, p.grant.From)
	g.until = max(g.until, p.grant.Until)
	return g, nil
}

// givesSame reports whether two grants give the same access in the same way, apart from their hosts and times.
func givesSame(a, b broker.Grant) bool {
	isSameRule := func(x, y policy.SudoRule) bool { return x.As == y.As && slices.Equal(x.Commands, y.Commands) }
	return slices.Equal(a.Logins(), b.Logins()) && slices.EqualFunc(a.Sudo, b.Sudo, isSameRule) && slices.Equal(a.Groups, b.Groups) &&
		(len(a.Groups) == 0 || a.Account == b.Account) &&
		slices.Equal(a.Permit, b.Permit) && a.Record == b.Record && a.Extends == b.Extends && a.Alarm == b.Alarm && a.Command == b.Command &&
		a.Reach.Any == b.Reach.Any && slices.Equal(a.Reach.Names, b.Reach.Names) && maps.Equal(a.Reach.Labels, b.Reach.Labels)
}

// ExtendedBy checks whether next is an extension of g, or of an extension that was passed in earlier. If so, it returns
// g with its window lengthened to the end of next, because g's sessions can run until then. Otherwise it returns g
// unchanged.
func (g Grant) ExtendedBy(next Grant) Grant {
	if n := next.Body(); n.Person == g.Body().Person && slices.Contains(g.continued, n.Extends) {
		g.continued = append(slices.Clip(g.continued), n.ID)
		g.until = max(g.until, next.until)
	}
	return g
}

func (g Grant) last() (p proof) {
	if len(g.proofs) > 0 {
		p = g.proofs[len(g.proofs)-1]
	}
	return p
}

// Body returns the verified broker.Grant. If g came from AsOpened, that is the version that the brokers logged.
func (g Grant) Body() broker.Grant { return g.last().grant }

// Dossier returns the signed messages from which g.Body() was computed.
func (g Grant) Dossier() broker.Dossier { return g.last().dossier }

// Chain returns the policy history up to the revision under which g.Body() was computed.
func (g Grant) Chain() policy.Chain { return g.last().chain }

// hosts returns the hosts that the grant lists by name. isByLabel is true if the grant can also cover unlisted hosts,
// through their labels.
func (g Grant) hosts() (named []statement.HostName, isByLabel bool) {
	for _, p := range g.proofs {
		named = append(named, p.grant.Hosts...)
		isByLabel = isByLabel || p.grant.HasOpenHosts()
	}
	return named, isByLabel
}

// Revisions is the range of policy revisions that a host may have been using while a grant was valid.
type Revisions struct {
	Requested uint64 // the revision that the request refers to
	Last      uint64
}

// LastSelecting calls broker.LastSelecting for the host that enrolled with the given token. It ignores revisions older
// than the token, because the host never used them.
func (r Revisions) LastSelecting(c policy.Chain, s broker.Scope, token statement.HostToken) uint64 {
	first := max(r.Requested, token.Policy.Revision)
	return broker.LastSelecting(c.Until(max(first, r.Last)), first, s, token.Name, func(doc *policy.Document) map[string]string {
		return LabelsUnder(c, doc.Revision, token)
	})
}

// UpTo returns a copy of the grant that ignores policy revisions after the given one. Pass the last revision that was
// in effect during the grant's window. The audit then expects no reports from a host that matched the grant only
// afterwards, for example through a new label. If such a host did report on the grant, it is still audited.
func (g Grant) UpTo(revision uint64) Grant {
	g.revisions.Last = revision
	return g
}

// selects reports whether the grant selects a host under any of g.revisions.
func (g Grant) selects(h Host) bool {
	return slices.ContainsFunc(g.proofs, func(p proof) bool {
		return g.revisions.LastSelecting(g.trust.Chain, p.grant.Scope, h.claim.token.body) != 0
	})
}

// CheckHost returns nil if a host could have honoured the grant under some revision since the request. It uses the same
// check as hosts do.
func (g Grant) CheckHost(h Host) error {
	if h.Name() == "" {
		return errNoHost
	}

	err := errNoGrant
	token := h.claim.token.body
	first := min(max(g.revisions.Requested, token.Policy.Revision), g.trust.newest())
	for _, p := range g.proofs {
		for _, span := range g.trust.Chain.Spans(first, policy.TopicRole(p.grant.Role), policy.TopicLabels(h.Name()), policy.TopicPools) {
			doc, _ := g.trust.Chain.At(span.Last)
			p.grant.Reach = doc.Roles[p.grant.Role].Hosts
			host := broker.Host{Name: h.Name(), Labels: LabelsUnder(g.trust.Chain, span.Last, token), Admitted: token.AdmittedAt()}
			if err = CheckHost(p.grant, host); err == nil {
				return nil
			}
		}
	}
	return err
}
