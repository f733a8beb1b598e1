package reader

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// gatherer collects the events that package accesscheck needs in order to check grants and sessions. A mistake here cannot
// make a bad grant pass: package accesscheck checks every event, and a missing event only makes the verdict incomplete.
type gatherer struct {
	// Each host's signed statement of how many reports it has made, cached after verification. The key is the host's
	// identity key.
	reportCounts map[statement.Key]hoststate.ReportCount
	auditLog     *Selection
	members      *membership
	shared       accesscheck.Input      // the part of the input that is the same for all grants
	causes       map[uint64]event.Event // cache of findCause's results, by event index
}

// newGatherer returns a gatherer for grants and sessions on the given hosts, or on any host if hosts is nil.
func (s *Selection) newGatherer(ctx context.Context, hosts ...statement.HostName) (*gatherer, error) {
	x := &gatherer{auditLog: s, members: s.members, causes: map[uint64]event.Event{}, reportCounts: map[statement.Key]hoststate.ReportCount{},
		shared: accesscheck.Input{Host: s.Host, Now: s.logs.config.clock(), AllHosts: true, LastRevisions: map[string]uint64{}}}
	if err := x.learnHosts(ctx, hosts); err != nil {
		s.logs.config.Warn("cannot list the current hosts to confirm their keys: %s", err)
	}
	x.shared.VerifiedUpTo = x.verifiedUpTo
	x.shared.LoggedUnder = x.members.loggedUnder
	x.shared.Chain = s.logs.config.Chain()
	changes, err := s.providerKeys()
	for _, e := range changes {
		x.shared.Events = append(x.shared.Events, e)
	}
	return x, err
}

func (x *gatherer) learnHosts(ctx context.Context, hosts []statement.HostName) error {
	c := x.auditLog.logs.client
	if c == nil {
		return nil
	}
	list, err := ReadHostList(ctx, c, hosts...)
	for _, host := range list.Verified {
		x.shared.Known = append(x.shared.Known, host.Enrolment)
	}
	x.shared.Removals = list.Shown.Removed
	return err
}

// gathering holds the events that have been read so far for a group of grants or sessions.
type gathering struct {
	*gatherer
	subjects []*subject
	known    []*summary.Access // grants already found, which need no further search
	events   map[uint64]event.Event
}

// subject is one grant or session for which events are being gathered.
type subject struct {
	*summary.Access
	start, until statement.Time // the time range of this access's reports, including its extensions
	// The hosts whose reports must be read. Each maps to the log index of its last report about this grant or session,
	// or to 0.
	last     map[statement.HostName]uint64
	anchored map[statement.RecordingID]bool
	machine  statement.Key // the identity that signed the start of a break-glass session
}

// begin starts collecting the events of some grants or sessions, and of the grants that extend them.
//
// The caller has already searched the log up to the time "searched", and passes the grants that it found as "known".
// begin searches the log only for later extensions, so "known" must include all earlier ones.
func (x *gatherer) begin(accesses, known []*summary.Access, searched statement.Time) (*gathering, error) {
	g := &gathering{gatherer: x, known: known, events: map[uint64]event.Event{}}
	var indexes []uint64
	for _, e := range x.shared.Events {
		g.events[e.Head().Index] = e
	}

	for _, a := range accesses {
		// Start at the grant's end if that is earlier than its start, as when a scheduled grant is revoked in advance.
		one := &subject{Access: a, start: min(a.From, cmp.Or(a.EndedAt, a.From)), until: a.Until,
			last: map[statement.HostName]uint64{}, anchored: map[statement.RecordingID]bool{}}
		if a.Kind != summary.ByGrant {
			one.until = cmp.Or(a.EndedAt, a.From.Add(2*statement.Day))
		}
		for _, host := range a.Hosts {
			one.addHost(host)
		}
		indexes = append(indexes, a.Events...)
		g.subjects = append(g.subjects, one)
	}

	for _, index := range slices.Sorted(slices.Values(indexes)) {
		e, err := x.auditLog.event(index)
		if err != nil {
			return nil, err
		}
		g.events[index] = e
	}

	// Several checks read each of these messages. Verify them now, and make room for all of them in the cache, so that
	// they are decoded only once.
	statement.GrowCache(len(indexes))
	for range event.VerifyAhead(maps.Values(g.events), func(event.Event) bool { return true }) {
	}
	for _, s := range g.subjects {
		for _, index := range s.Events {
			s.add(index, g.events[index])
		}
	}
	return g, g.addExtensions(searched)
}

// addHost adds a host to those whose reports are read, even if the host has reported nothing about this grant or
// session.
func (s *subject) addHost(host statement.HostName) {
	if _, has := s.last[host]; !has {
		s.last[host] = 0
	}
}

func (s *subject) add(index uint64, e event.Event) {
	r := claimedReport(e)
	if r.Host == "" {
		return
	}
	if r.What == statement.HostEntered {
		if signed, err := statement.Open(e.(*event.HostReported).Proof); err == nil {
			s.machine = signed.Signers[0].Key
		}
	}
	s.last[r.Host] = index
	s.start = min(s.start, r.Created, e.Head().At)
	for _, one := range r.Each() {
		if one.Anchor != nil {
			s.anchored[one.Anchor.ID] = true
		}
	}
}

// addExtensions adds the requests and approvals of any grants that extend the grants being gathered. They are needed
// because sessions continue under an extension.
func (g *gathering) addExtensions(searched statement.Time) error {
	extensions := map[broker.GrantID][]*summary.Access{}
	q := summary.Question{}
	for _, a := range g.known {
		extensions[a.Extends] = append(extensions[a.Extends], a)
	}
	if len(g.subjects) == 1 {
		q.Person = g.subjects[0].Person
		q.Role = g.subjects[0].Role
	}

	for {
		var until statement.Time
		for _, s := range g.subjects {
			if s.Kind != summary.ByGrant {
				continue
			}
			if err := g.extend(s, extensions); err != nil {
				return err
			}
			until = max(until, s.until)
		}
		if until <= searched {
			return nil
		}

		q.Since = searched
		q.Until = until.Add(accesscheck.Slack)
		searched = until
		others, err := g.auditLog.withQuery(q).Grants()
		if err != nil {
			return err
		}
		for _, next := range others {
			extensions[next.Extends] = append(extensions[next.Extends], next)
		}
	}
}

func (g *gathering) extend(s *subject, extensions map[broker.GrantID][]*summary.Access) error {
	continued := []broker.GrantID{broker.GrantID(s.ID)}
	for i := 0; i < len(continued); i++ {
		for _, next := range extensions[continued[i]] {
			if slices.Contains(continued, broker.GrantID(next.ID)) {
				continue
			}
			continued = append(continued, broker.GrantID(next.ID))
			s.until = max(s.until, next.Until)
			if g.events[next.Events[0]] != nil {
				continue
			}
			for _, index := range next.Events {
				e, err := g.auditLog.event(index)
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

// finish adds the hosts' enrolments and reports, and returns the complete input for package accesscheck. It includes the
// hosts that each grant or session names or selects by label, and any other host that reported on it.
func (g *gathering) finish() (accesscheck.Input, error) {
	watches := map[statement.HostName][]*subject{}
	for _, s := range g.subjects {
		if s.Kind == summary.Ungranted { // no host reports on it
			continue
		}
		if err := g.addSelected(s); err != nil {
			return accesscheck.Input{}, err
		}
		for host := range s.last {
			if g.auditLog.Host == "" || host == g.auditLog.Host {
				watches[host] = append(watches[host], s)
			}
		}
	}
	if err := g.addHosts(watches); err != nil {
		return accesscheck.Input{}, err
	}

	in := g.shared
	for _, index := range lists.SortedKeys(g.events) {
		in.Events = append(in.Events, g.events[index])
	}
	return in, nil
}

func (g *gathering) addSelected(s *subject) error {
	if len(s.Hosts) > 0 || len(s.Labels) == 0 {
		return nil
	}
	if g.auditLog.Host != "" {
		s.addHost(g.auditLog.Host)
		return nil
	}

	// Continue without the archive; the verdict will say that hosts may be missing.
	if err := g.members.readAll(); errors.Is(err, ErrNeedsArchive) {
		g.shared.AllHosts = false
		return nil
	} else if err != nil {
		return err
	}

	all := g.members.all
	g.shared.LastRevisions[s.ID] = all.RevisionAt(s.until - 1)
	// Search from time 0, so that the result includes hosts that had left the fleet before the grant began. Package
	// hostverify then verifies that those hosts really had left.
	selects := all.Selector(s.Access, 0, s.until-1)
	for host := range all.Machines {
		if selects(host) {
			s.addHost(host)
		}
	}
	return nil
}

// addHosts adds each host's reports from around the time of its grants and sessions. The host's last report before a
// grant is needed too, so the search looks back first an hour, then to the host's daily report, then two days, and
// finally to the start of the log.
func (g *gathering) addHosts(subjects map[statement.HostName][]*subject) error {
	if len(subjects) > fewHosts {
		if err := g.members.readAll(); err != nil && !errors.Is(err, ErrNeedsArchive) {
			return err
		}
	}
	for _, lead := range []statement.Seconds{3600, statement.Day + 3600, maxSilence, 0} {
		var scans []*hostScan
		var collectors []*reportCollector
		var horizon statement.Time
		for _, host := range lists.SortedKeys(subjects) {
			k, since := newReportCollector(host, subjects[host], lead)
			collectors = append(collectors, k)
			scans = append(scans, &hostScan{host: host, since: since, take: k.take})
			for _, s := range subjects[host] {
				horizon = max(horizon, s.until.Add(accesscheck.Slack))
			}
		}

		if err := g.auditLog.scanHosts(scans, horizon); err != nil {
			return err
		}

		for _, k := range collectors {
			if !k.isRooted {
				continue
			}
			if err := g.addKept(k, subjects[k.host]); err != nil {
				return err
			}
			delete(subjects, k.host)
		}
	}
	return nil
}

func (g *gathering) addKept(k *reportCollector, subjects []*subject) error {
	first := uint64(math.MaxUint64)
	last := uint64(math.MaxUint64)
	for _, s := range subjects {
		first = min(first, s.Events[0])
	}

	kept := k.result()
	if len(kept) > 0 {
		first = min(first, kept[0].Head().Index)
	}
	if k.isDone() {
		last = kept[len(kept)-1].Head().Index
	}

	terms, err := g.members.between(k.host, first, last)
	for _, e := range slices.Concat(kept, terms) {
		g.events[e.Head().Index] = e
	}
	return err
}
