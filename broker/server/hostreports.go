package server

import (
	"cmp"
	"errors"
	"net/http"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// hostReportsPage is the maximum number of hosts in one response. Each host has two reports, and each report can be as
// large as statement.MaxPayload.
const hostReportsPage = 50

// seesAllHosts reports whether the caller may see the reports of all hosts. They are sensitive, because they reveal
// ways to access a host without a grant.
func (a personRead) seesAllHosts() bool {
	return !a.byPasskey && (a.doc.Operator(a.person) || a.doc.Auditor(a.person) || a.doc.Steward(a.person))
}

// refuseAllHosts is the answer to a caller for whom seesAllHosts is false.
func (a personRead) refuseAllHosts() error {
	stranger := broker.Refusef(broker.Denied, "ask an auditor", "%s is not an operator, an auditor or a steward", a.person)
	return cmp.Or(a.requireAdmin(stranger), error(stranger))
}

// seesBlocks reports whether the caller may see what is blocked, and whom they could block. Eligibility for an operator
// role is enough, because blocking must never wait for a grant.
func (a personRead) seesBlocks() bool {
	return a.seesAllHosts() || (!a.byPasskey && a.doc.MayBe(statement.Operator, a.person))
}

// hostReports answers GET /v1/standing with each host's newest reports on its readiness and standing privileges. The
// state says only where those reports are in the audit log. The reports themselves are read after the state's lock is
// released.
func (s *Server) hostReports(_ http.ResponseWriter, r *http.Request) (any, error) {
	answer := api.HostReports{}
	var hosts []*fsm.EnrolledHost
	if err := s.readAsCaller(r, func(a personRead) error {
		if !a.seesAllHosts() {
			return a.refuseAllHosts()
		}
		var err error
		hosts, err = a.hostPage()
		return err
	}); err != nil {
		return nil, err
	}

	answer.More = len(hosts) > hostReportsPage
	for _, host := range hosts[:min(len(hosts), hostReportsPage)] {
		one := api.HostReport{Host: host.Name}
		var err error
		if host.Readiness != nil {
			one.Readiness, err = s.reportUnlessArchived(host.Readiness.Index)
		}
		if host.StandingPrivilege != nil && err == nil {
			one.StandingPrivilege, err = s.reportUnlessArchived(host.StandingPrivilege.Index)
		}
		if err != nil {
			return nil, err
		}
		answer.Hosts = append(answer.Hosts, one)
	}
	return answer, nil
}

// hostPage returns the hosts that the URL's query asks for. With ?host=NAME, that is one host. Otherwise it is a page
// of hosts, starting after ?after=NAME. If further pages exist, the result has one host more than hostReportsPage, so
// that the caller can tell.
func (a personRead) hostPage() ([]*fsm.EnrolledHost, error) {
	query := a.request.URL.Query()
	if query.Has("host") && query.Has("after") {
		return nil, broker.Refusef(broker.Invalid, "", "the parameters host and after cannot be used together")
	}
	if query.Has("host") {
		host, known := a.state.Host(statement.HostName(query.Get("host")))
		if !known {
			return nil, broker.Refusef(broker.Missing, "pim-ssh host list", "no such host: %.80s",
				query.Get("host"))
		}
		return []*fsm.EnrolledHost{&host}, nil
	}

	after := statement.HostName(query.Get("after"))
	var hosts []*fsm.EnrolledHost
	for h := range a.state.HostList().From(after) {
		if len(hosts) > hostReportsPage {
			break
		}
		if h.Name != after {
			hosts = append(hosts, h)
		}
	}
	return hosts, nil
}

// reportUnlessArchived is like report, but returns nil if the event was archived and deleted from this broker.
func (s *Server) reportUnlessArchived(index uint64) (*statement.Proof, error) {
	proof, err := s.report(index)
	if errors.Is(err, carryover.ErrArchived) {
		return nil, nil
	}
	return proof, err
}

// report reads the signed host report at an index of the audit log.
func (s *Server) report(index uint64) (*statement.Proof, error) {
	e, err := s.history.Event(index)
	if err != nil {
		return nil, err
	}
	reported, is := e.(*event.HostReported)
	if !is {
		return nil, broker.Refusef(broker.Unavailable, "pim-ssh audit verify", "event %d is not a host report", index)
	}
	return &reported.Proof, nil
}
