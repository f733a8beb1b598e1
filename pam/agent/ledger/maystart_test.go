//go:build root

package ledger

import (
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
)

func TestHostRefusesNewSessionsWhenOfflineLongerThanTheRoleAllows(t *testing.T) {
	strict := policy.Offline{Mode: policy.OfflineStrict}
	grace := policy.Offline{Mode: policy.OfflineGrace, Grace: 900}
	window := policy.Offline{Mode: policy.OfflineWindow}
	for sentence, c := range map[string]struct {
		offline policy.Offline
		silent  time.Duration // since the last beat, on both clocks
		back    time.Duration // then the wall clock is set back by this
		never   bool
		starts  bool
	}{
		"strict, a beat just now":                     {strict, 0, 0, false, true},
		"strict, three beats ago":                     {strict, 15 * time.Second, 0, false, true},
		"strict, a second later":                      {strict, 16 * time.Second, 0, false, false},
		"strict, later, with the wall clock set back": {strict, 16 * time.Second, 10 * time.Second, false, false},
		"strict, never a beat":                        {strict, 0, 0, true, false},
		"no mode at all is strict":                    {policy.Offline{}, 16 * time.Second, 0, false, false},
		"an unknown mode is strict": {policy.Offline{Mode: "always", Grace: 900},
			16 * time.Second, 0, false, false},
		"grace, within it": {grace, 15 * time.Minute, 0, false, true},
		"grace, past it":   {grace, 15*time.Minute + time.Second, 0, false, false},
		"grace, past it, with the wall clock set back 1 h": {grace, 16 * time.Minute, time.Hour, false, false},
		"grace, never a beat":                              {grace, 0, 0, true, false},
		"window, cut off for a day":                        {window, 24 * time.Hour, 0, false, true},
		"window, never a beat":                             {window, 0, 0, true, true},
	} {
		t.Run(sentence, func(t *testing.T) {
			wall := time.Unix(2_000_000_000, 0)
			boot := 1000 * time.Hour
			clocks := clock.Clock{Wall: func() time.Time { return wall }, Boot: func() time.Duration { return boot }}
			var h Contact
			if !c.never {
				h = contactAt(clocks.Now(), clocks)
			}
			wall = wall.Add(c.silent - c.back)
			boot = boot + c.silent
			if err := h.CheckFresh(c.offline, clocks.Moment()); (err == nil) != c.starts {
				t.Errorf("got %v, want starts %v", err, c.starts)
			}
		})
	}
}

// A beat from before a restart keeps its age, also when the wall clock is now before it.
func TestAgentRestartDoesNotResetAgeOfLastBrokerContact(t *testing.T) {
	strict := policy.Offline{Mode: policy.OfflineStrict}
	clocks := clock.Clock{Wall: func() time.Time { return time.Unix(2_000_000_000, 0) }, Boot: func() time.Duration {
		return time.Hour
	}}
	if contactAt(2_000_000_000-16, clocks).CheckFresh(strict, clocks.Moment()) == nil {
		t.Error("a restart made an old beat fresh")
	}
	if err := contactAt(2_000_000_000-14, clocks).CheckFresh(strict, clocks.Moment()); err != nil {
		t.Error(err)
	}
}

func TestEveryFaultOnAHostBlocksNewSessionsButOnlySomeBlockExtensions(t *testing.T) {
	h := newAgingHost(t)
	grant, _ := h.Lookup(h.grant("alice").Stem())
	now := h.clock.Now()
	behind := now.Add(clock.MaxBehind)
	ahead := now.Add(broker.MaxAhead)
	for name, c := range map[string]struct {
		edit            func(*Snapshot, *broker.Grant)
		starts, extends bool
	}{
		"nothing":                {func(*Snapshot, *broker.Grant) {}, true, true},
		"a stop":                 {func(s *Snapshot, _ *broker.Grant) { s.Stopped = ErrCopy }, false, false},
		"a lost revocation":      {func(s *Snapshot, _ *broker.Grant) { s.needsList = true }, false, true},
		"an unsafe sudo":         {func(s *Snapshot, _ *broker.Grant) { s.SudoError = ErrCopy }, false, true},
		"a clock a bit behind":   {func(s *Snapshot, _ *broker.Grant) { s.NewestTime = behind }, true, true},
		"one further behind":     {func(s *Snapshot, _ *broker.Grant) { s.NewestTime = behind + 1 }, false, false},
		"the policy's end":       {func(_ *Snapshot, g *broker.Grant) { g.Expires = now }, false, false},
		"a signer's clock ahead": {func(_ *Snapshot, g *broker.Grant) { g.Newest = ahead }, true, true},
		"one further ahead":      {func(_ *Snapshot, g *broker.Grant) { g.Newest = ahead + 1 }, false, false},
		"no contact under strict": {func(s *Snapshot, g *broker.Grant) {
			s.Contact = Contact{}
			g.Offline.Mode = policy.OfflineStrict
		}, false, true},
	} {
		s := h.Snapshot()
		g := grant.Grant
		c.edit(&s, &g)
		start := s.MayStartPart(finding.Sudo, g)
		extend := s.MayExtend(g)
		if (start == nil) != c.starts || (extend == nil) != c.extends {
			t.Errorf("%s: start: %v; extension: %v", name, start, extend)
		}
	}
}
