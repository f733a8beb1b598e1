package server

import (
	"net/http"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/hostsearch"
	"pim-ssh/broker/statement"
)

// seesHosts reports whether the caller may list hosts. Being able to log in with SSO is not enough.
func (a personRead) seesHosts() bool {
	return a.signer.HasRights(a.doc) || a.state.HasOpenRequests(a.signer)
}

// hosts lists the enrolled hosts and the removals of former ones.
func (s *Server) hosts(a personRead) (any, error) {
	answer := api.Hosts{}
	if !a.seesHosts() {
		return answer, nil
	}
	if name := a.request.URL.Query().Get("dropped"); name != "" {
		return api.Hosts{Dropped: a.state.DroppedAs(statement.HostName(name))}, nil
	}

	after := statement.HostName(a.request.URL.Query().Get("after"))
	enrolled := a.state.HostList()
	removed := a.state.RemovedHosts()
	seesAll := a.seesAllHosts()
	return afterUnlock(func() (any, error) {
		var page []*fsm.EnrolledHost
		for host := range enrolled.From(after + "\x00") {
			answer.More = len(page) == s.hostsPerPage
			if answer.More {
				break
			}
			page = append(page, host)
		}
		if !answer.More {
			for former := range removed {
				answer.Removed = append(answer.Removed, former.Removal)
			}
		}
		answer.Hosts = s.describeHosts(a.doc, page, seesAll)
		return answer, s.addHardLimits(a.request, seesAll, answer.Hosts)
	}), nil
}

// searchHosts lists the hosts that match a filter.
func (s *Server) searchHosts(a personRead) (any, error) {
	search, err := api.ParseHostSearch(a.request.URL.Query().Get("q"))
	if err != nil || !a.seesHosts() {
		return api.HostMatches{}, err
	}
	fleet := hostsearch.FleetOf(a.state)
	seesAll := a.seesAllHosts()
	return afterUnlock(func() (any, error) {
		answer := fleet.Search(search, s.hostsPerPage, func(hosts []*fsm.EnrolledHost) []api.HostView {
			return s.describeHosts(a.doc, hosts, seesAll)
		})
		return answer, s.addHardLimits(a.request, seesAll, answer.Hosts)
	}), nil
}

// describeHosts converts hosts to their form in the API. It sets LastSeen to the later of two times: the host's last
// report in the audit log, and this broker's last contact with the host over its stream.
func (s *Server) describeHosts(doc *policy.Document, hosts []*fsm.EnrolledHost, seesAll bool) (views []api.HostView) {
	for _, host := range hosts {
		view := api.HostView{
			Name: host.Name, Labels: host.Labels, Addresses: doc.AddressesOf(host.Name, host.Addresses), Enrolment: host.Enrolment,
			EnrolledAt: host.At, LastSeen: max(host.SeenAt, s.lastSeen.of(host.Name)), Rekeyed: host.Rekeyed,
		}
		if seesAll {
			view.Readiness = host.Readiness
			view.StandingPrivilege = host.StandingPrivilege
		}
		views = append(views, view)
	}
	return views
}

// addHardLimits sets CeilingUntil for each host that has reached its daily limit for reports, to the time at which the
// limit resets. It must take the state's lock again, but only briefly, because views holds just one page of hosts.
func (s *Server) addHardLimits(r *http.Request, seesAll bool, views []api.HostView) error {
	if !seesAll || len(views) == 0 {
		return nil
	}
	now := s.now()
	return s.cluster.ReadUnconfirmed(r.Context(), func(state *fsm.State) {
		for i := range views {
			views[i].CeilingUntil = state.HardLimitUntil(views[i].Name, now)
		}
	})
}
