package main

import (
	"maps"

	"pim-ssh/broker/alert"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/server"
	"pim-ssh/cmd/internal/metrics"
)

// scrapeLimits gives how much of each of this broker's limits is used.
func (o *oversight) scrapeLimits(s metrics.Scrape, srv *server.Server) {
	used := srv.LimitsUsed()
	used["connections"] = o.front.Used()
	used["journal"] = float64(len(o.lines)) / float64(cap(o.lines))
	// a node that fails here is about to stop
	_ = o.node.Load().ReadStaleUnsynced(func(state *fsm.State) { maps.Copy(used, state.LimitsUsed(clock())) })
	o.history.WithDetector(func(d *alert.Detector) { used["open_alerts"] = float64(d.Open()) / alert.MaxAlerts })
	o.scrapePieces(s, srv, used)
	s.Limits("pim_broker_limit_used_ratio", used, o.config.Dir)
}
