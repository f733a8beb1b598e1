package reader

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// EndUnconfirmed is the reason code for a host that has not signed a report of a grant's end.
const EndUnconfirmed verdict.Code = "end-unconfirmed"

// End says which hosts have confirmed the early end of a grant. Only a host's signed report counts as confirmation, and
// the local clock decides whether the grant has expired. So a lying broker can fake neither, although it can list extra
// hosts as unconfirmed, or claim a later expiry.
type End struct {
	api.EarlyEnd

	// Disputed lists hosts that the broker treats as having confirmed the grant's end, although it has shown no such
	// report from them.
	Disputed []statement.HostName
	// The verdict is "verified" only if every host has confirmed, and the grant lists its hosts by name. With labels, a
	// broker could hide a host.
	Verdict verdict.Verdict
}

// IsSettled reports whether all sessions of the grant must have ended, because every host has confirmed the end or the
// grant has expired anyway.
func (e End) IsSettled() bool { return e.State == api.EndConfirmed || e.State == api.EndExpired }

// ReadEnd returns which hosts have confirmed that the grant ended early, or nil if the broker knows of no early end. If
// only some reports could be read, it returns the partial result together with an error.
//
// endedAt is the time of the early end. For a grant that selects hosts by label, a host that enrolled after that time
// is not expected to confirm, unless the broker itself lists the host as unconfirmed.
func (g *GrantReports) ReadEnd(ctx context.Context, endedAt statement.Time) (*End, error) {
	r := g.request
	if err := g.connect(ctx); err != nil || r.Grant == nil {
		return nil, err
	}

	claim, err := g.brokers.EarlyEnd(ctx, g.id)
	if err != nil || claim == nil {
		return nil, err
	}

	g.prove(ctx)
	if err := g.fetchScope(ctx); err != nil {
		return nil, err
	}
	var unread error
	if claim.State != api.EndUnconfirmed || claim.Confirmed > 0 {
		unread = g.fetch(ctx)
	}

	end := g.verifyEnd(*claim, endedAt)
	// Clear Disputed, which accuses the broker of hiding hosts, if the mistake could be ours. Our data may be
	// incomplete. Or the grant is unverified, so an approver may have excluded hosts that we expect to confirm.
	if unread != nil || g.isClaimed {
		end.Disputed = nil
	}

	switch {
	case g.isClaimed && end.Hosts == 0:
		return nil, cmp.Or(unread, errNoWitness)
	case end.IsSettled():
		return &end, nil // the end is certain, so any reports that could not be read do not matter
	}
	return &end, unread
}

// ManyHosts is the threshold for a large grant. With more hosts than this, verifying a report from every host is too
// slow for an interactive status display.
const ManyHosts = 500

// HasManyEnds reports whether the broker claims that more than ManyHosts have reported the end of the grant.
func (g *GrantReports) HasManyEnds() bool { return len(g.request.GrantView.EndedOn) > ManyHosts }

// UnverifiedEnd is what a broker claims about the early end of a grant. Use it only to warn the user, and never as
// proof that the grant has ended.
type UnverifiedEnd struct{ Claim api.EarlyEnd }

// ReadLargeEnd is a fast alternative to ReadEnd, for a grant whose labels select more than ManyHosts hosts. It returns
// nil for any other grant, and if the grant has not ended early.
//
// The result is the broker's unverified claim. Only the grant's expiry is checked, so that the broker cannot pretend
// that the grant expires sooner.
func (g *GrantReports) ReadLargeEnd(ctx context.Context) *UnverifiedEnd {
	if grant := g.request.Grant; grant == nil || !grant.HasOpenHosts() || g.connect(ctx) != nil {
		return nil
	}
	claim, err := g.brokers.EarlyEnd(ctx, g.id)
	if err != nil || claim == nil || claim.Hosts <= ManyHosts {
		return nil // an error is left for ReadEnd to report
	}
	g.prove(ctx)
	claim.Until = max(claim.Until, g.grant.Until)
	return &UnverifiedEnd{*claim}
}

// verifyEnd works out which hosts have really confirmed the grant's end, by comparing the broker's claim with the
// hosts' verified reports.
func (g *GrantReports) verifyEnd(claim api.EarlyEnd, endedAt statement.Time) End {
	end := End{Grant: g.id, Person: g.grant.Person, Role: g.grant.Role, Phase: claim.Phase,
		State: api.EndUnconfirmed, Until: max(claim.Until, g.grant.Until), EndedOn: g.endedOn()}

	isListed := map[statement.HostName]bool{}
	isConfirmed := map[statement.HostName]bool{}
	for _, e := range end.EndedOn {
		isConfirmed[e.Host] = true
	}
	// Keep the hosts that the broker lists as unconfirmed, unless we have their confirmation. Always keep a dropped or
	// removed host, because the confirmation may be from a newer machine with the same name.
	for _, host := range claim.Unconfirmed {
		isListed[host.Host] = true
		if !isConfirmed[host.Host] || fsm.Listing(host.Listing) != fsm.HostEnrolled {
			end.Unconfirmed = append(end.Unconfirmed, host)
		}
	}

	for _, name := range g.mustConfirm(endedAt) {
		if isConfirmed[name] || isListed[name] {
			continue
		}
		host := api.UnconfirmedHost{Host: name, Listing: HostUnlisted}
		if listed, isEnrolled := g.hosts[name]; isEnrolled {
			host.Listing = string(fsm.HostEnrolled)
			host.LastSeen = listed.view.LastSeen
		}
		end.Unconfirmed = append(end.Unconfirmed, host)
		if !g.unverified[name] || host.Listing != HostUnlisted {
			end.Disputed = append(end.Disputed, name)
		}
	}

	slices.SortStableFunc(end.Unconfirmed, func(a, b api.UnconfirmedHost) int { return cmp.Compare(a.Host, b.Host) })
	end.Confirmed = len(end.EndedOn)
	end.Hosts = len(end.EndedOn) + len(end.Unconfirmed)
	switch {
	case len(end.Unconfirmed) == 0:
		end.State = api.EndConfirmed
	case g.client.Clock() >= end.Until:
		end.State = api.EndExpired
	}

	reasons := slices.Clone(g.unproved)
	for _, host := range end.Unconfirmed {
		reason := g.reason(EndUnconfirmed, host.Host, "%s has not confirmed the end of %s", host.Host, g.id)
		reason.Until = end.Until
		if host.Listing != string(fsm.HostEnrolled) {
			reason.Next = verdict.NextForRemovedHost
		}
		reasons = append(reasons, reason)
	}
	if g.grant.HasOpenHosts() {
		reasons = append(reasons, g.reason(hostverify.HostsUnknown, "", "%s selects hosts by label, so a broker could hide one", g.id))
	}
	end.Verdict = verdict.Of(reasons...)
	return end
}

// HostUnlisted is a value of api.UnconfirmedHost.Listing. It means that the host is no longer in the broker's list of
// hosts, so its reports cannot be verified.
const HostUnlisted = "unlisted"

// mustConfirm returns the hosts that must confirm the grant's end. Normally the grant names them. If it selects hosts
// by label, they are all matching hosts that the client knows of, including those that the broker no longer lists.
func (g *GrantReports) mustConfirm(endedAt statement.Time) []statement.HostName {
	if g.named == nil {
		g.named = lists.SortedSet(slices.Concat(g.client.GrantedHosts(g.grant), g.formerlySelected()))
	}
	return lists.Drop(g.named, func(name statement.HostName) bool {
		cameLater := g.hosts[name].Enrolment.Created > endedAt && g.hosts[name].Token.Replaces == ""
		return g.grant.HasOpenHosts() && (cameLater || g.wasSelectedLater(name))
	})
}

// wasSelectedLater reports whether a host matches the grant's labels only because of a policy change after the
// approval. The client cannot tell whether that change came before or after the grant ended. So it leaves the brokers
// to decide whether the host must confirm the end.
func (g *GrantReports) wasSelectedLater(name statement.HostName) bool {
	host, isEnrolled := g.hosts[name]
	chain := g.client.Chain()
	if !isEnrolled || chain.Place(g.request.Policy) != policy.Known {
		return false
	}
	untilApproved := hostverify.Revisions{Requested: g.request.Policy.Revision, Last: g.revision}
	return untilApproved.LastSelecting(chain, g.grant.Scope, summary.Body[statement.HostToken](host.Enrolment.Token)) == 0
}

// ReadEndedOn returns the hosts that have signed a report that the grant is over there, whether or not it ended early.
func (g *GrantReports) ReadEndedOn(ctx context.Context) ([]broker.EndedOn, error) {
	var err error
	if len(g.request.GrantView.EndedOn) > len(g.endedOn()) {
		err = g.fetch(ctx)
	}
	return g.endedOn(), err
}

// EndNotes are the remarks that hosts attached to their verified reports that a grant has ended.
type EndNotes struct {
	Lines    []string             `json:"end_notes,omitempty"` // each has the form "HOST: NOTE"
	WorkLeft []statement.HostName `json:"work_left,omitempty"` // the hosts on which work may continue, unrecorded
}

// NotesOnEnd returns the remarks in the reports that were read so far. g may be nil.
func (g *GrantReports) NotesOnEnd() (notes EndNotes) {
	if g == nil {
		return notes
	}
	for _, r := range g.signed {
		for _, note := range statement.NotesIn(r) {
			notes.Lines = append(notes.Lines, string(r.Host)+": "+note)
		}
		if r.LeavesWork() {
			notes.WorkLeft = lists.AppendNew(notes.WorkLeft, r.Host)
		}
	}
	if more := len(notes.Lines) - api.MaxListedHosts; more > 0 {
		notes.Lines = append(notes.Lines[:api.MaxListedHosts], fmt.Sprintf("and %d more notes: pim-ssh audit show %s", more, g.id))
	}
	return notes
}

// endedOn returns the verified reports of the grant's end, by host. A host may report the end twice.
func (g *GrantReports) endedOn() []broker.EndedOn {
	ended := map[statement.HostName]broker.EndedOn{}
	for _, r := range g.signed {
		if before := ended[r.Host]; r.What == statement.GrantEnded {
			ended[r.Host] = broker.EndedOn{Host: r.Host, At: cmp.Or(before.At, min(r.At, r.Created)),
				Sessions: max(before.Sessions, r.Sessions), Processes: max(before.Processes, r.Processes)}
		}
	}
	return slices.SortedFunc(maps.Values(ended), func(a, b broker.EndedOn) int { return cmp.Compare(a.Host, b.Host) })
}

// ListUnconfirmed asks the broker which grants were ended early without every host having confirmed it. The list has
// only grants that concern the user, newest first. Use it only for warnings: it is unverified, and the broker could
// omit any grant or host.
func (x *Reports) ListUnconfirmed(ctx context.Context) ([]api.EarlyEnd, error) {
	if err := x.connect(ctx); err != nil {
		return nil, err
	}
	return x.brokers.UnconfirmedEnds(ctx)
}
