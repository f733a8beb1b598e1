package audit

import (
	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// grantHosts follows the record, and tells which hosts each grant is for: any host can name any grant in a report. The
// zero value has seen no event.
type grantHosts struct {
	requests map[broker.RequestID]requestHosts
	enrolled map[statement.HostName]uint64 // the index of each name's last enrolment
}

type requestHosts struct {
	filed uint64
	hosts []statement.HostName // none until the request is a grant
}

func (g *grantHosts) observe(ev event.Event) {
	if g.requests == nil {
		g.requests, g.enrolled = map[broker.RequestID]requestHosts{}, map[statement.HostName]uint64{}
	}
	switch e := ev.(type) {
	case *event.HostEnrolled:
		g.enrolled[e.Host] = e.Index
	case *event.RequestFiled:
		g.requests[e.Request] = requestHosts{filed: e.Index}
	case *event.GrantOpened:
		if r, seen := g.requests[e.Grant.Stem.Request()]; seen {
			g.requests[e.Grant.Stem.Request()] = requestHosts{r.filed, e.Grant.Hosts}
		}
	}
}

// isForeign reports whether an event is a report about a request that was seen and is no grant of that machine.
func (g *grantHosts) isForeign(e event.Event, about broker.RequestID) bool {
	reported, is := e.(*event.HostReported)
	r, seen := g.requests[about]
	return is && seen && !summary.IsFromHostOfGrant(reported, r.hosts, r.filed, g.enrolled[reported.Host])
}
