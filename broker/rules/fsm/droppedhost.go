package fsm

import (
	"fmt"
	"maps"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// droppedHost remembers a pool host that was removed automatically, so that it can rejoin as the same host.
type droppedHost struct {
	Host     EnrolledHost   `json:"host"` // the host's last state, without its signed enrolment message
	Identity statement.Key  `json:"identity"`
	Token    statement.Hash `json:"token"`
	Index    uint64         `json:"index"` // index of the HostDropped event
	At       statement.Time `json:"at"`
}

// Brokers remember a host that was dropped from its pool, so that the host can rejoin with its old token. They remember
// it for droppedHostKept, by which time the token has certainly expired. If there are more than maxDroppedHosts such
// hosts, the oldest are forgotten early, and need a new token to rejoin.
const (
	droppedHostKept = statement.MaxPoolToken + broker.MaxAhead
	maxDroppedHosts = 10_000
)

// MaxDropsAtOnce is the maximum number of hosts to pass to one call of DropSilent.
const MaxDropsAtOnce = 1000

// DropSilent returns the command that drops pool hosts that are out of contact with all brokers.
func DropSilent(hosts []event.PoolHost, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: DropHosts, Silent: hosts}
}

// dropSilent drops the given pool hosts. It skips hosts that are no longer enrolled or not in a pool, and entries that
// are not sorted by name.
func (t *transition) dropSilent(silent []event.PoolHost) {
	var last statement.HostName
	for _, named := range silent {
		h, enrolled := t.state.hosts.get(named.Host)
		if enrolled && last < h.Name && h.Pool != "" && h.Identity == named.Identity {
			t.addEvent(&event.HostDropped{PoolHost: named, Pool: h.Pool})
			last = h.Name
		}
	}
}

func (s *State) wasDropped(name statement.HostName, identity statement.Key) bool {
	d, dropped := s.droppedHosts[identity]
	return dropped && d.Host.Name == name
}

func (s *State) dropHost(e *event.HostDropped) {
	h, enrolled := s.hosts.get(e.Host)
	if !enrolled {
		return
	}
	s.deleteHost(h)
	maps.DeleteFunc(s.sudoRequests, func(_ statement.AskCode, a SudoRequest) bool { return a.Host == e.Host })
	d := &droppedHost{Host: *h, Identity: h.Identity, Token: h.Token, Index: e.Index, At: e.At}
	d.Host.Enrolment = statement.Proof{}
	s.putDropped(d)
	if len(s.droppedHosts) > maxDroppedHosts {
		s.forgetDropped(s.dropOrder.first())
	}
}

// DroppedAs returns the identity key of the most recently dropped host with this name, or "" if the state has none.
func (s *State) DroppedAs(name statement.HostName) (identity statement.Key) {
	var newest uint64
	for _, d := range s.droppedHosts {
		if d.Host.Name == name && d.Index > newest {
			identity = d.Identity
			newest = d.Index
		}
	}
	return identity
}

func (s *State) removeDropped(e *event.HostRemoved) {
	if d, dropped := s.droppedHosts[bodyOf[statement.Removal](e.Proof).Identity]; dropped {
		s.forgetDropped(d)
		s.putRemovedHost(&RemovedHost{Name: e.Host, Index: e.Index, At: e.At, Until: e.At.Add(removedHostKept),
			Token: d.Token, FirstToken: d.Host.FirstToken, Removal: e.Proof})
	}
}

func (s *State) putDropped(d *droppedHost) {
	if old, has := s.droppedHosts[d.Identity]; has {
		s.dropOrder.delete(old.orderKey())
	}
	s.droppedHosts[d.Identity] = d
	s.dropOrder.set(d.orderKey(), d)
	s.useTokens(d.Host.Name, d.Token, d.Host.FirstToken)
	s.droppedSums.Set(d.Identity, d)
	s.sweepAt = min(s.sweepAt, d.At.Add(droppedHostKept))
}

func (s *State) forgetDropped(d *droppedHost) {
	delete(s.droppedHosts, d.Identity)
	s.dropOrder.delete(d.orderKey())
	delete(s.tokens, d.Token)
	delete(s.tokens, d.Host.FirstToken)
	s.droppedSums.Set(d.Identity, nil)
}

func (s *State) sweepDropped() {
	for _, d := range s.droppedHosts {
		if until := d.At.Add(droppedHostKept); s.now > until {
			s.forgetDropped(d)
		} else {
			s.sweepAt = min(s.sweepAt, until)
		}
	}
}

func (d *droppedHost) orderKey() string { return fmt.Sprintf("%016x %s", d.Index, d.Identity) }
