package server

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// To report the status of hosts, a broker queries the other brokers on demand. All brokers therefore give the same
// answer, regardless of which is the leader or serves the host.

// gathered holds the newest host states collected from the brokers.
type gathered struct {
	newest     map[statement.HostName]api.ReceivedState
	unanswered []string // the brokers that gave no answer
	whole      bool     // keep each host's full list of findings, instead of only counting the minor ones
}

func (g *gathered) add(states []api.ReceivedState) {
	for _, heard := range states {
		if known, has := g.newest[heard.Host]; !has || heard.AgeMillis < known.AgeMillis {
			if !g.whole {
				heard.State = withEssentialFindings(heard.State)
			}
			g.newest[heard.Host] = heard
		}
	}
}

// heardWithin reports whether a broker has heard from a host within a time.
func (g *gathered) heardWithin(host statement.HostName, limit time.Duration) bool {
	heard, has := g.newest[host]
	return has && heard.AgeMillis <= limit.Milliseconds()
}

// isComplete reports whether there is a fresh state for every host, so that no other broker could add anything.
func (g *gathered) isComplete(hosts []*fsm.EnrolledHost) bool {
	return !slices.ContainsFunc(hosts, func(h *fsm.EnrolledHost) bool {
		return !g.heardWithin(h.Name, hoststate.Every+time.Second)
	})
}

type peerStates struct {
	from   statement.BrokerName
	states []api.ReceivedState
	err    error
}

// gather collects the states of hosts from all brokers. It returns as soon as it has them all, so that a dead broker
// causes no delay. Pass whole=true to keep every finding, which works for up to api.MaxNamedHosts hosts.
func (s *Server) gather(ctx context.Context, doc *policy.Document, hosts []*fsm.EnrolledHost, whole bool) gathered {
	var names []statement.HostName
	if len(hosts) <= api.MaxNamedHosts {
		for _, h := range hosts {
			names = append(names, h.Name)
		}
	}

	g := gathered{newest: map[statement.HostName]api.ReceivedState{}, whole: whole}
	if len(hosts) == 0 {
		return g
	}
	g.add(s.hostStates.of(names, time.Now()))
	if s.peers == nil || g.isComplete(hosts) {
		return g
	}

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	answers := make(chan peerStates, len(doc.Brokers))
	asked := 0
	self := s.member.Self().Name
	for name, peer := range doc.Brokers {
		if name == self {
			continue
		}
		asked++
		go func() {
			states, err := s.peers.HostStates(ctx, peer, names)
			answers <- peerStates{name, states, err}
		}()
	}

	for ; asked > 0 && !g.isComplete(hosts); asked-- {
		if answer := <-answers; answer.err != nil {
			g.unanswered = append(g.unanswered, string(answer.from))
		} else {
			g.add(answer.states)
		}
	}
	slices.Sort(g.unanswered)
	return g
}

// view returns a host's live status, as collected from the brokers. It returns false for a host that has sent
// neither a status nor a readiness report.
func (g *gathered) view(h *fsm.EnrolledHost) (api.HostStateView, bool) {
	heard, has := g.newest[h.Name]
	if g.heardWithin(h.Name, api.SilentAfter) {
		return api.HostStateView{Host: h.Name, State: heard.State}, true
	}
	if !has && h.Readiness == nil {
		return api.HostStateView{}, false
	}

	state := heard.State
	why := fmt.Sprintf("no broker has heard from it for %d s", heard.AgeMillis/1000)
	if !has {
		state = hoststate.FromReport(*h.Readiness)
		why = "it is not connected to any broker"
	}
	// If the host's last readiness report in the audit log says that it is not enforcing, believe that report over the
	// live status. An agent that shuts down sends a last readiness report, but does not update its live status.
	if h.Readiness != nil && h.Readiness.Mode == statement.Observing {
		state.Mode = statement.Observing
	}
	if len(g.unanswered) > 0 {
		why += " (no response from " + strings.Join(g.unanswered, ", ") + ")"
	}

	state.Findings = append([]hoststate.Finding{hoststate.Silent(why)}, state.Findings...)
	return api.HostStateView{Host: h.Name, Silent: true, State: state}, true
}

// HostStates collects the live status of the given hosts from all brokers. Minor findings are only counted, not listed.
func (s *Server) HostStates(ctx context.Context, doc *policy.Document, hosts []*fsm.EnrolledHost) []api.HostStateView {
	g := s.gather(ctx, doc, hosts, false)
	return g.views(hosts)
}

func (g *gathered) views(hosts []*fsm.EnrolledHost) []api.HostStateView {
	views := make([]api.HostStateView, 0, len(hosts))
	for _, h := range hosts {
		if view, known := g.view(h); known {
			views = append(views, view)
		}
	}
	return views
}

// hostStatesAnswer answers GET /v1/host-states. It queries the other brokers after releasing the state's lock.
func (s *Server) hostStatesAnswer(_ http.ResponseWriter, r *http.Request) (any, error) {
	var names []statement.HostName
	for _, name := range r.URL.Query()["host"] {
		names = append(names, statement.HostName(name))
	}

	var doc *policy.Document
	var enrolled fsm.HostList
	if err := s.readAsCaller(r, func(a personRead) (err error) {
		doc = a.doc
		enrolled = a.state.HostList()
		switch {
		case !a.seesAllHosts():
			err = a.refuseAllHosts()
		case len(names) == 1:
			_, err = a.hostPage() // called only to get an error if the host does not exist
		}
		return err
	}); err != nil {
		return nil, err
	}

	wanted := enrolled.All()
	if len(names) > 0 {
		wanted = enrolled.Named(lists.SortedSet(names))
	}
	hosts := slices.Collect(wanted)
	g := s.gather(r.Context(), doc, hosts, len(names) == 1)
	return api.HostStates{Hosts: g.views(hosts)}, nil
}

// unready answers GET /v1/unready/{id}.
func (s *Server) unready(_ http.ResponseWriter, r *http.Request) (any, error) {
	var doc *policy.Document
	var role statement.RoleName
	var concerned iter.Seq[*fsm.EnrolledHost]
	if err := s.readAsCaller(r, func(a personRead) error {
		request, err := a.find("request", a.state.FindRequest, false)
		if err != nil {
			return err
		}
		doc = a.doc
		role = request.Body.Role
		concerned = a.state.HostsOf(request)
		return nil
	}); err != nil {
		return nil, err
	}

	hosts := slices.Collect(concerned)
	g := s.gather(r.Context(), doc, hosts, true)
	var answer api.Unready
	for _, h := range hosts {
		view, _ := g.view(h)
		addUnready(&answer, h.Name, view.State, role)
		if i := slices.IndexFunc(view.State.Findings, hoststate.Finding.IsAboutDisk); i >= 0 {
			c := view.State.Findings[i]
			answer.FailingDisks = append(answer.FailingDisks, api.HostRefusal{Host: h.Name, What: c.What, Next: c.Next})
		}
	}
	return answer, nil
}

// addUnready adds a host to the answer if the host is not enforcing, refuses the role or has other problems. If the
// problem is a way to get access without a grant, the details are left out, so that the requester does not learn how.
func addUnready(answer *api.Unready, host statement.HostName, state hoststate.State, role statement.RoleName) {
	i := slices.IndexFunc(state.Findings, func(c hoststate.Finding) bool { return c.RefusesRole(role) })
	switch {
	case state.Mode == statement.Observing:
		answer.Observing = append(answer.Observing, host)
	case i >= 0:
		c := state.Findings[i]
		if c.WayPast {
			c.What = ""
			c.Next = ""
		}
		answer.Refusing = append(answer.Refusing, api.HostRefusal{Host: host,
			What: cmp.Or(c.What, "it has disabled this role because of a finding"),
			Next: cmp.Or(c.Next, "pim-hostd doctor")})
	case len(state.Findings)+state.More > 0:
		answer.Findings = append(answer.Findings, host)
	}
}

// lastReportCount returns the newest signed message in which a host says how many reports it has made. When the host is
// removed, auditors need that number to verify that the audit log has all of its reports. The result is nil unless the
// given key, which signed the removal, is an operator's. If isSilent is true, the host may have made more reports since.
func (s *Server) lastReportCount(ctx context.Context, name statement.HostName, key statement.Key) (_ *statement.Proof, isSilent bool) {
	var logsSilence bool
	var doc *policy.Document
	var hosts []*fsm.EnrolledHost
	// Ignore errors. The result is then nil, and the host is removed without the number of its reports.
	_ = s.cluster.ReadUnconfirmed(ctx, func(state *fsm.State) {
		doc = state.Chain().Current()
		if host, isEnrolled := state.Host(name); isEnrolled && state.Rules() >= feature.VerifiedHostRemovals && doc.OperatorKey(key) {
			hosts = append(hosts, &host)
			logsSilence = state.Rules() >= feature.SilentHostRemovals
		}
	})
	g := s.gather(ctx, doc, hosts, false)
	return g.newest[name].State.Tally, logsSilence && !g.heardWithin(name, api.SilentAfter)
}
