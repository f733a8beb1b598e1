package audit

import (
	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// grantHosts follows the record, and tells which hosts each grant is for: any host can name any grant in a report. The
// zero value has seen no event.
type grantHosts struct {
	requests map[broker.RequestID]summary.GrantScope
	enrolled map[statement.HostName]summary.Enrolment
	policy   *policy.Document // has the labels of pools
}

func (g *grantHosts) observe(ev event.Event) {
	if g.requests == nil {
		g.requests, g.enrolled = map[broker.RequestID]summary.GrantScope{}, map[statement.HostName]summary.Enrolment{}
	}
	switch e := ev.(type) {
	case *event.PolicyAdopted:
		g.policy, _ = policy.Parse(e.Proof.Payload) // audit verify names one that does not parse
	case *event.HostEnrolled:
		g.enrolled[e.Host] = summary.EnrolmentOf(e)
	case *event.RequestFiled:
		g.requests[e.Request] = summary.GrantScope{Filed: e.Index} // no hosts until it is a grant
	case *event.GrantOpened:
		if r, seen := g.requests[e.Grant.Stem.Request()]; seen {
			g.requests[e.Grant.Stem.Request()] = summary.GrantScope{Filed: r.Filed, Hosts: e.Grant.Hosts, Labels: e.Grant.Labels}
		}
	}
}

// isForeign reports whether an event is a report about a request that was seen and is no grant of that machine.
func (g *grantHosts) isForeign(e event.Event, about broker.RequestID) bool {
	reported, is := e.(*event.HostReported)
	r, seen := g.requests[about]
	return is && seen && !r.HasReporter(reported, g.enrolled[reported.Host].Under(g.policy))
}
