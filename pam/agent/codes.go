package agent

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker/statement"
)

// codes holds the codes of open requests. Each request becomes an entry of the record for ever, and everybody with an
// account here may try. So people who are eligible for nothing get no code, and the others get few.
type codes struct {
	a *Agent

	mu     sync.Mutex
	open   map[request]openCode
	madeAt map[uint32][]time.Duration // for whom, and when in the last hour; boottime
}

type openCode struct {
	code  statement.AskCode
	until time.Duration // boottime
}

const (
	maxOpenPerUID = 3
	maxOpen       = 32 // as many as brokers hold of one host
	maxPerHour    = 10 // for one account
)

func newCodes(a *Agent) *codes {
	return &codes{a: a, open: map[request]openCode{}, madeAt: map[uint32][]time.Duration{}}
}

// codeFor returns the code of a request and how long it is valid. For a new request it makes one and reports it to the
// brokers.
func (c *codes) codeFor(w request) (statement.AskCode, time.Duration, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.a.Clock.Boot()
	c.dropExpired(now)
	if known, asked := c.open[w]; asked {
		return known.code, known.until - now, nil
	}
	if err := c.checkLimits(w.uid); err != nil {
		return "", 0, err
	}
	var random [5]byte
	if _, err := io.ReadFull(c.a.Random, random[:]); err != nil {
		return "", 0, errors.New("this host has no randomness for a code")
	}
	life := statement.AskCodeLife.Std()
	made := openCode{statement.NewAskCode(random), now + life}
	c.open[w] = made
	c.madeAt[w.uid] = append(c.madeAt[w.uid], now)
	c.a.Log.Info("asked for", "account", w.account, "as", w.As, "command", w.command, "role", w.Role, "code",
		made.code.Display())
	c.reportRequest(w, made.code)
	return made.code, life, nil
}

// dropExpired drops what is over. The caller holds mu.
func (c *codes) dropExpired(now time.Duration) {
	maps.DeleteFunc(c.open, func(_ request, o openCode) bool { return now >= o.until })
	for uid, all := range c.madeAt {
		if all = slices.DeleteFunc(all, func(at time.Duration) bool { return now-at >= time.Hour }); len(all) == 0 {
			delete(c.madeAt, uid)
			continue
		}
		c.madeAt[uid] = all
	}
}

// checkLimits reports why an account gets no further code now. The caller holds mu.
func (c *codes) checkLimits(uid uint32) error {
	own := 0
	for w := range c.open {
		if w.uid == uid {
			own++
		}
	}
	switch {
	case own >= maxOpenPerUID:
		return fmt.Errorf("%d codes of yours are open: confirm one, or wait ten minutes", own)
	case len(c.madeAt[uid]) >= maxPerHour:
		return fmt.Errorf("you asked %d times within an hour", maxPerHour)
	case len(c.open) >= maxOpen:
		return errors.New("too many ask on this host: wait ten minutes")
	}
	return nil
}

// reportRequest reports a request for a command at once: somebody is about to type its code.
func (c *codes) reportRequest(w request, code statement.AskCode) {
	asked := w.CommandRequest
	asked.Code = code
	c.a.Reports.PutUrgent(statement.Report{
		What: statement.CommandRequested, Service: "pim-ssh", Account: w.account, At: c.a.Clock.Now(), Why: w.why,
		Command: w.command,
		Asked:   &asked,
	})
}
