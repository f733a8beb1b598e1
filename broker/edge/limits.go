package edge

import (
	"net/netip"
	"sync"

	"pim-ssh/broker"
)

// maxLargePerAddress is how many of the slots for large statements one address may have. A caller holds a slot while
// its body arrives, before anything is verified.
const maxLargePerAddress = maxLarge / 2

// largeCounts counts the large statements that are open, by the address that they come from.
type largeCounts struct {
	mu sync.Mutex
	by map[netip.Addr]int
}

// add counts one more large statement, or refuses it.
func (c *largeCounts) add(from netip.Addr) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by[from] >= maxLargePerAddress {
		return broker.Refusef(broker.Unavailable, "try again in a moment", "too many large statements at once from %s",
			from)
	}
	if c.by == nil {
		c.by = map[netip.Addr]int{}
	}
	c.by[from]++
	return nil
}

func (c *largeCounts) remove(from netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by[from]--; c.by[from] == 0 {
		delete(c.by, from)
	}
}

// LimitsUsed returns for each limit of the server how much of it is used, from 0 to 1. For a limit of each key it is
// the share of the one that uses most.
func (s *Server) LimitsUsed() map[string]float64 {
	s.streams.mu.Lock()
	streams := s.streams.total
	s.streams.mu.Unlock()
	return map[string]float64{
		"streams":          float64(streams) / watchersTotal,
		"statements":       float64(len(s.filing)) / maxFiling,
		"large_statements": float64(len(s.large)) / maxLarge,
		"statement_rate":   max(s.knownKeys.mostUsed(s.now()), s.endKeys.mostUsed(s.now())),
		"hooks":            s.hooks.Used(),
	}
}

// Used returns how much of the limit of connections is used, in all or by the address that has most, from 0 to 1.
func (l *Listener) Used() float64 {
	c := l.connections
	c.mu.Lock()
	defer c.mu.Unlock()
	used := float64(c.open) / float64(c.total)
	for _, from := range c.from {
		used = max(used, float64(from.open)/float64(c.perAddress))
	}
	return used
}
