package web

import (
	"context"
	"time"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// fleet is the verified hosts, with their state as the brokers report it.
type fleet struct {
	reader.HostList
	at   statement.Time
	seen []hostview.Host
	rows []hostRow // hosts that are not ready come first
}

type hostRow struct {
	Name                               statement.HostName
	Labels, Seen, Mode, Version, Ready string
	Fresh, IsReady                     bool
	Tone                               string // the CSS class that colours the text in the Ready field
	StaleModeAt                        statement.Time
}

func readFleet(ctx context.Context, c *cli.Connection) (f fleet, err error) {
	f.at = c.Clock()
	if f.HostList, err = reader.ReadHostList(ctx, c.Client); err == nil {
		f.seen, err = hostview.ListFrom(ctx, c, f.HostList)
	}

	var ready []hostRow
	for _, h := range f.seen {
		if row := newHostRow(h, c.Clock()); row.IsReady {
			ready = append(ready, row)
		} else {
			f.rows = append(f.rows, row)
		}
	}
	f.rows = append(f.rows, ready...)
	return f, err
}

func newHostRow(h hostview.Host, now statement.Time) hostRow {
	state := h.Readiness(now)
	switch {
	case len(h.Refusals) > 0 && h.Refusals[0].ID == hoststate.SilentID:
		state[3] = "not responding"
	case len(h.Refusals) > 0:
		state[3] = "refusing: " + h.Refusals[0].ID
	case h.Ready == nil && h.HardLimitUntil == 0:
		state[3] = "no report yet"
	}
	return hostRow{h.Name, cli.Labels(h.Labels), state[0], state[1], state[2], state[3], h.Fresh, h.IsReady(), toneOf(h), h.StaleModeAt()}
}

// period returns how long to cache the fleet, or 0 if it is small enough to verify for every page.
func (f fleet) period() time.Duration {
	if len(f.seen) <= 200 {
		return 0
	}
	return time.Minute
}

// fleetReadiness summarises the state of the hosts for the overview page and the counts on the tabs. It is cached
// separately, so that those need not wait while a large fleet is verified.
type fleetReadiness struct {
	at         statement.Time
	hosts      int
	notReady   []hostRow
	breakglass []hostview.BreakglassSession // break-glass and console sessions that nobody has reviewed
}

func (s *server) readReadiness(ctx context.Context, c *cli.Connection) (fleetReadiness, error) {
	if !c.Oversees() {
		return fleetReadiness{}, nil
	}
	f, err := s.fleet.get(ctx, c)
	if err != nil {
		return fleetReadiness{}, err
	}
	breakglass, _, err := hostview.BreakglassSessions(ctx, c)
	return fleetReadiness{f.at, len(f.rows), lists.Keep(f.rows, func(h hostRow) bool { return !h.IsReady }), breakglass}, err
}

// toneOf returns the CSS class for a host's state. It is "good" only if the host enforces and has no findings.
func toneOf(h hostview.Host) string {
	switch {
	case h.Ready == nil:
		return ""
	case len(h.Refusals) > 0:
		return "bad"
	case *h.Ready && h.Mode == statement.Enforcing:
		return "good"
	}
	return "warn"
}
