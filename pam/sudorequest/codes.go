package sudorequest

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

// codes holds the confirmation codes of open requests. Each request stays in the audit log for ever, and any account on
// the host can make one. So users who are eligible for nothing get no code, and the others are rate limited.
type codes struct {
	Config

	mu     sync.Mutex // guards open and madeAt
	open   map[request]openCode
	madeAt map[uint32][]time.Duration // by uid, the boottimes of the codes issued in the last hour
}

type openCode struct {
	code  statement.AskCode
	until time.Duration // boottime at which the code expires
}

const (
	maxOpenPerUID = 3
	maxOpen       = 32 // the most unconfirmed codes on this host; brokers hold no more per host
	maxPerHour    = 10 // the most codes that one account can get per hour
)

// codeFor returns the confirmation code for a request, and how much longer that code is valid. If the request has no
// code yet, it generates a code and reports it to the brokers.
func (c *codes) codeFor(r request) (statement.AskCode, time.Duration, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.Clock.Boot()
	c.dropExpired(now)
	if known, asked := c.open[r]; asked {
		return known.code, known.until - now, nil
	}

	if err := c.checkLimits(r.uid); err != nil {
		return "", 0, err
	}

	var random [5]byte
	if _, err := io.ReadFull(c.Random, random[:]); err != nil {
		return "", 0, fmt.Errorf("cannot generate a confirmation code: %w", err)
	}
	life := statement.AskCodeLife.Std()
	made := openCode{statement.NewAskCode(random), now + life}
	c.open[r] = made
	c.madeAt[r.uid] = append(c.madeAt[r.uid], now)

	c.Log.Info("sudo command requested", "account", r.account, "as", r.As, "command", r.command, "role", r.Role, "code",
		made.code.Display())
	c.reportRequest(r, made.code)
	return made.code, life, nil
}

// dropExpired removes the confirmation codes that have expired. It also removes entries older than an hour from
// c.madeAt, which no longer count towards the hourly limit. The caller holds mu.
func (c *codes) dropExpired(now time.Duration) {
	maps.DeleteFunc(c.open, func(_ request, o openCode) bool { return now >= o.until })
	for uid, all := range c.madeAt {
		all = slices.DeleteFunc(all, func(at time.Duration) bool { return now-at >= time.Hour })
		if len(all) == 0 {
			delete(c.madeAt, uid)
			continue
		}
		c.madeAt[uid] = all
	}
}

// checkLimits returns an error if an account may not get another code now. The caller holds mu.
func (c *codes) checkLimits(uid uint32) error {
	own := 0
	for r := range c.open {
		if r.uid == uid {
			own++
		}
	}
	switch {
	case own >= maxOpenPerUID:
		return fmt.Errorf("you have %d unconfirmed codes on this host: confirm one, or wait ten minutes", own)
	case len(c.madeAt[uid]) >= maxPerHour:
		return fmt.Errorf("you have reached this host's limit of %d requests an hour: use pim-ssh request on your workstation", maxPerHour)
	case len(c.open) >= maxOpen:
		return errors.New("this host has too many unconfirmed codes: wait ten minutes")
	}
	return nil
}

// reportRequest tells the brokers about a requested command and its confirmation code. The report is sent without
// delay, because the user is about to type that code.
func (c *codes) reportRequest(r request, code statement.AskCode) {
	asked := r.CommandRequest
	asked.Code = code
	c.Report(statement.Report{
		What: statement.CommandRequested, Service: "pim-ssh", Account: r.account, At: c.Clock.Now(), Why: r.why,
		Command: r.command,
		Asked:   &asked,
	})
}
