package reader

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Recordings gathers from brokers what package verify needs. It believes none of it.
type Recordings struct {
	record  *Selection
	brokers []*brokerStore
	shared  verify.Input // what all grants have in common
}

// Recordings returns the recordings of the selected grants and break-glass sessions. It requires brokers, not a copy.
func (s *Selection) Recordings(ctx context.Context) (*Recordings, error) {
	all := &Recordings{record: s, shared: verify.Input{Host: s.Host, Now: s.logs.config.clock()}}
	for _, r := range s.logs.All {
		all.brokers = append(all.brokers, &brokerStore{name: statement.BrokerName(r.Name), client: r.api})
	}
	if err := all.learnHosts(ctx); err != nil {
		s.logs.config.Warn("cannot list the current hosts to confirm their keys: %s", err)
	}
	all.shared.Chain = s.logs.config.Chain()
	changes, err := s.providerKeys()
	for _, e := range changes {
		all.shared.Events = append(all.shared.Events, e)
	}
	return all, err
}

func (s *Recordings) learnHosts(ctx context.Context) error {
	brokers, err := s.record.logs.client.API(ctx)
	if err != nil {
		return err
	}
	shown, err := brokers.Hosts(ctx)
	if err != nil {
		return err
	}
	hosts, err := s.record.logs.client.VerifyHosts(shown)
	for _, host := range hosts {
		s.shared.Known = append(s.shared.Known, host.Enrolment)
	}
	s.shared.Removals = shown.Removed
	return err
}

// gathering is the events of one grant or entry, as far as they were read.
type gathering struct {
	*summary.Access
	until    statement.Time // with extensions
	events   map[uint64]event.Event
	last     map[statement.HostName]uint64 // for each host to read, the index of its last report of this access
	anchored map[statement.RecordingID]bool
}

// input gathers what is needed to verify a grant or entry. Stores then works for its recordings.
func (s *Recordings) input(ctx context.Context, a *summary.Access) (verify.Input, error) {
	g := &gathering{Access: a, until: a.Until, events: map[uint64]event.Event{}, last: map[statement.HostName]uint64{},
		anchored: map[statement.RecordingID]bool{}}
	for _, e := range s.shared.Events {
		g.events[e.Head().Index] = e
	}
	for _, host := range a.Hosts {
		g.last[host] = 0
	}
	if err := cmp.Or(s.addOwn(g), s.addExtensions(g)); err != nil {
		return verify.Input{}, err
	}
	in := s.shared
	in.ID, in.Listed = a.ID, s.list(ctx, g)
	for _, l := range in.Listed {
		g.last[l.Host] += 0
	}
	for host := range g.last {
		if s.record.Host != "" && host != s.record.Host {
			continue
		}
		if err := s.addHost(g, host); err != nil {
			return in, err
		}
	}
	in.Events = slices.SortedFunc(maps.Values(g.events), func(x, y event.Event) int {
		return cmp.Compare(x.Head().Index, y.Head().Index)
	})
	return in, ctx.Err()
}

// claimedReport reads an event's report without verifying it; the zero report for any other event.
func claimedReport(e event.Event) (r statement.Report) {
	if reported, is := e.(*event.HostReported); is {
		_ = statement.DecodeStrict(reported.Proof.Payload, &r) // package verify refuses what does not decode
	}
	return r
}

func (s *Recordings) addOwn(g *gathering) error {
	for _, index := range g.Events {
		e, err := s.record.event(index)
		if err != nil {
			return err
		}
		g.events[index] = e
		for _, r := range claimedReport(e).Each() {
			if r.Host != "" {
				g.last[r.Host] = index
			}
			if r.Anchor != nil {
				g.anchored[r.Anchor.ID] = true
			}
		}
	}
	return nil
}

// addExtensions adds the requests and decisions of the grants under which this one's sessions went on.
func (s *Recordings) addExtensions(g *gathering) error {
	continued := map[broker.GrantID]bool{broker.GrantID(g.ID): true}
	for searched := g.From; g.Kind == summary.ByGrant && searched < g.until; {
		others, err := s.record.ask(summary.Question{Person: g.Person, Role: g.Role, Since: searched, Until: g.until.Add(verify.Slack)}).Grants()
		if err != nil {
			return err
		}
		searched = g.until
		for _, next := range others {
			if !continued[next.Extends] || continued[broker.GrantID(next.ID)] {
				continue
			}
			continued[broker.GrantID(next.ID)], g.until = true, max(g.until, next.Until)
			for _, index := range next.Events {
				e, err := s.record.event(index)
				if err != nil {
					return err
				}
				if _, isReport := e.(*event.HostReported); !isReport {
					g.events[index] = e
				}
			}
		}
	}
	return nil
}

var (
	errEnough   = errors.New("enough events were read")
	errTooShort = errors.New("the host's last report before the grant is older")
)

// addHost adds a host's enrolment, and all its reports from the last before the access to the first after it.
func (s *Recordings) addHost(g *gathering, host statement.HostName) (err error) {
	var first uint64
	start := min(g.From, cmp.Or(g.EndedAt, g.From)) // a grant can end before it begins
	for _, since := range []statement.Time{start.Add(-3600), start.Add(-2 * statement.Day), 0} {
		if first, err = s.addReports(g, host, since); !errors.Is(err, errTooShort) {
			break
		}
	}
	if err == nil {
		err = s.addEnrolment(g, host, first)
	}
	if err == nil && g.last[host] != 0 { // the last report before the grant may be of the machine before
		err = s.addEnrolment(g, host, g.last[host])
	}
	if broker.KindOf(err) == broker.Missing {
		return nil // package verify names a host that was never enrolled
	}
	return err
}

func (s *Recordings) addEnrolment(g *gathering, host statement.HostName, before uint64) error {
	e, err := s.record.enrolment(host, before)
	if err == nil {
		g.events[e.Index] = e
	}
	return err
}

// addReports reads a host's events from a time on, and returns the index of the first report that it keeps.
func (s *Recordings) addReports(g *gathering, host statement.HostName, since statement.Time) (first uint64, err error) {
	var kept []event.Event
	isRooted, isEnded := since == 0 || g.Kind != summary.ByGrant, false
	err = s.record.ask(summary.Question{Host: host, Since: since}).Each(func(e event.Event, row summary.Event) error {
		if row.Place() > 1 {
			return nil
		}
		r, index := claimedReport(e), e.Head().Index
		switch e.(type) {
		case *event.HostEnrolled, *event.HostRenewed:
			g.events[index] = e
		}
		switch {
		case r.Host != host:
			return nil
		case g.Kind == summary.ByGrant && r.Created < g.From && r.Grant != g.ID && len(kept) < 2:
			kept, isRooted = kept[:0], true
		case !isRooted && r.Sequence != 1:
			return errTooShort
		}
		kept, isRooted, isEnded = append(kept, e), true, isEnded || g.isEndedBy(r)
		if isEnded && index >= g.last[host] {
			return errEnough
		}
		return nil
	})
	switch {
	case err == nil && !isRooted:
		return 0, errTooShort
	case err != nil && !errors.Is(err, errEnough):
		return 0, err
	case len(kept) == 0:
		return g.Events[0], nil
	}
	for _, e := range kept {
		g.events[e.Head().Index] = e
	}
	return kept[0].Head().Index, nil
}

// entryEnd returns a time after which an entry has no more recordings.
func (g *gathering) entryEnd() statement.Time {
	return cmp.Or(g.EndedAt, g.From.Add(2*statement.Day)).Add(verify.Slack)
}

func (g *gathering) isEndedBy(r statement.Report) bool {
	var at statement.Time
	for _, one := range r.Each() {
		at = max(at, one.At)
	}
	if g.Kind != summary.ByGrant {
		return at > g.entryEnd()
	}
	return r.What == statement.GrantEnded && r.Grant == g.ID || at > g.until.Add(verify.Slack)
}
