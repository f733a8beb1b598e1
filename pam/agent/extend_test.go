//go:build root

package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// grantHost is a host on which alice holds db-admin for the next 600 seconds, and is running sudo. The test controls
// all clocks.
type grantHost struct {
	*serving
	t          *testing.T
	deployment *brokertest.Deployment
	first      broker.Dossier
	runs       *hosttest.Caller
}

func newGrantHost(t *testing.T, edit func(*policy.Document)) *grantHost {
	t.Helper()
	d := brokertest.New(t, edit)
	m := newMachine(t, d)
	m.Enforce()
	x := &grantHost{t: t, deployment: d, first: d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")}
	m.StoreGrant(x.first)
	x.serving = m.serve()
	x.settle()
	x.runs = x.startSudoRun("alice", hosttest.AliceUID)
	return x
}

// startSudoRun starts a sudo run as postgres, which keeps running.
func (x *grantHost) startSudoRun(person string, uid int) *hosttest.Caller {
	x.t.Helper()
	c := hosttest.NewCaller(x.t, uid, 0)
	if got := c.Ask(x.pam, sudoAccount(person)); !got.Allow {
		x.t.Fatalf("sudo by %s was refused: %+v\n%s", person, got, x.m.Log)
	}
	c.BeginSession("postgres")
	return c
}

// extension returns a grant that extends another, approved by bob; edit may change the request before it is signed.
func (x *grantHost) extension(of broker.Dossier, edit func(*statement.Request)) broker.Dossier {
	x.t.Helper()
	return x.deployment.Extension(of, 600, brokertest.Key(x.t), edit, "bob")
}

// takeGrants gives the agent grant proofs as a broker does, and waits until the loop has handled them.
func (x *grantHost) takeGrants(dossiers ...broker.Dossier) {
	x.t.Helper()
	for _, d := range dossiers {
		if err := x.takeGrant(d); err != nil {
			x.t.Fatal(err)
		}
	}
	x.settle()
}

func (x *grantHost) passSeconds(seconds int) {
	x.t.Helper()
	x.passTime(time.Duration(seconds) * time.Second)
}

// passTime advances the clocks, and waits until the loop has reacted.
func (x *grantHost) passTime(d time.Duration) {
	x.t.Helper()
	x.m.Clock.Pass(d)
	x.settle()
}

// wantTimersAtEndOf waits until the timers of the grant unit are set to the end of the grant end.
func (x *grantHost) wantTimersAtEndOf(unit, end broker.Dossier) {
	x.t.Helper()
	g, err := broker.Prove(x.deployment.Chain, end)
	if err != nil {
		x.t.Fatal(err)
	}
	wait.For(x.t, string(unit.Stem())+" armed for "+g.Until.String(), func() bool {
		x.m.Units.Mu.Lock()
		defer x.m.Units.Mu.Unlock()
		return x.m.Units.Windows[unit.Stem()].Until == g.Until
	})
}

func (x *grantHost) wantAlive(c *hosttest.Caller, alive bool) {
	x.t.Helper()
	if !alive {
		wait.For(x.t, "what ran is dead", c.IsDead)
		return
	}
	if c.IsDead() {
		x.t.Fatalf("what ran is dead\n%s", x.m.Log)
	}
}

// waitPresent waits until all parts of a grant are on the machine, or none if want is false.
func (x *grantHost) waitPresent(d broker.Dossier, want bool) {
	x.t.Helper()
	x.m.WaitPresent(d.Stem(), want)
}

// restart stops the agent, calls meanwhile, and starts the next agent.
func (x *grantHost) restart(meanwhile func()) {
	x.t.Helper()
	x.stop()
	meanwhile()
	x.serving = x.m.serve()
	x.settle()
}

// What runs goes on to the extension's end without the agent: the unit's timers are set to it long before the old end.
// What starts after the old end starts under the extension alone.
func TestExtensionKeepsRunningSessions(t *testing.T) {
	x := newGrantHost(t, nil)
	second := x.extension(x.first, nil)
	x.wantTimersAtEndOf(x.first, x.first)
	x.takeGrants(second)
	x.wantTimersAtEndOf(x.first, second)
	if left := x.secondsLeftFor("alice"); left < 1100 || left > 1200 {
		t.Errorf("a new run is told that it has %d s", left)
	}
	x.passSeconds(601)
	x.wantAlive(x.runs, true)
	x.wantTimersAtEndOf(x.first, second)
	wait.For(t, "after the old end the unit stands, and no rule", func() bool {
		unit, sudoers, _ := x.m.Present(x.first.Stem())
		return unit && !sudoers
	})
	x.waitPresent(second, true)
	late := x.startSudoRun("alice", hosttest.AliceUID)
	if !strings.Contains(late.Cgroups(), second.Stem().Unit()) {
		t.Errorf("a new run is in %s", late.Cgroups())
	}
	x.passSeconds(600)
	x.wantAlive(x.runs, false)
	x.wantAlive(late, false)
	x.waitPresent(x.first, false)
	x.waitPresent(second, false)
}

// secondsLeftFor returns how many seconds a new sudo run may last, according to the agent's answer to PAM.
func (x *grantHost) secondsLeftFor(person string) uint32 {
	x.t.Helper()
	return hosttest.NewCaller(x.t, hosttest.AliceUID, 0).Ask(x.pam, sudoAccount(person)).Seconds
}

// Attacks, and requests that are almost an extension: the old window ends when it ends.
func TestInvalidExtensionDoesNotProlongGrant(t *testing.T) {
	t.Parallel()
	edited := func(edit func(x *grantHost, r *statement.Request)) func(*grantHost) broker.Dossier {
		return func(x *grantHost) broker.Dossier {
			return x.extension(x.first, func(r *statement.Request) { edit(x, r) })
		}
	}
	for sentence, forge := range map[string]func(x *grantHost) broker.Dossier{
		"one that nobody approved": func(x *grantHost) broker.Dossier {
			d := x.extension(x.first, nil)
			d.Decisions = nil
			return d
		},
		"one that carol denied": func(x *grantHost) broker.Dossier {
			d := x.extension(x.first, nil)
			d.Decisions = append(d.Decisions, x.deployment.Approve("carol", d.Request, func(s *statement.Decision) {
				s.Verdict = statement.Deny
			}))
			return d
		},
		"erin's, of alice's grant": func(x *grantHost) broker.Dossier {
			return x.deployment.ExtensionBy("erin", x.first, 600, brokertest.Key(x.t), nil, "bob")
		},
		"one of another role": edited(func(_ *grantHost, r *statement.Request) {
			r.Role = "postgres-only"
		}),
		"one that begins a second after the end": edited(func(_ *grantHost, r *statement.Request) { r.At++ }),
		"one for another host": edited(func(_ *grantHost, r *statement.Request) {
			r.Hosts = []statement.HostName{"db2"}
		}),
		"one of a grant that nobody has": edited(func(_ *grantHost, r *statement.Request) {
			r.Extends = "g-aaaaaaaaaaaaaaaaaaaaaaaaaa"
		}),
		"one that says nothing of the old": edited(func(_ *grantHost, r *statement.Request) { r.Extends = "" }),
		"one that ends before the old": edited(func(_ *grantHost, r *statement.Request) {
			r.At = 0
			r.Duration = 300
		}),
		"one that was returned at once": func(x *grantHost) broker.Dossier {
			d := x.extension(x.first, nil)
			d.Ended = &broker.Ended{How: broker.EndedByReturn, At: brokertest.Now()}
			return d
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			x := newGrantHost(t, anotherRole)
			x.takeGrants(forge(x))
			x.wantTimersAtEndOf(x.first, x.first)
			x.passSeconds(601)
			x.wantAlive(x.runs, false)
			x.waitPresent(x.first, false)
		})
	}
}

// An approval with a later date prolongs nothing before that time, as it opens nothing.
func TestExtensionWithFutureDatedApprovalIsIgnoredUntilThatDate(t *testing.T) {
	x := newGrantHost(t, nil)
	second := x.extension(x.first, func(r *statement.Request) {
		r.At = 0
		r.Duration = 1200
	})
	second.Decisions = []statement.Proof{x.deployment.Approve("bob", second.Request, func(s *statement.Decision) {
		s.Created += 300
	})}
	x.takeGrants(second)
	x.wantTimersAtEndOf(x.first, x.first)
	x.passSeconds(301)
	x.wantTimersAtEndOf(x.first, second)
}

// anotherRole adds the role postgres-only, which is db-admin with only its first sudo rule.
func anotherRole(doc *policy.Document) {
	another := doc.Roles["db-admin"]
	another.Sudo = another.Sudo[:1]
	doc.Roles["postgres-only"] = another
}

// An extension that ends early ends what went on under it, and only that.
func TestEndingExtensionEarlyRestoresOriginalExpiry(t *testing.T) {
	t.Parallel()
	for sentence, how := range map[string]broker.EndedHow{"revoked": broker.EndedByRevoke,
		"returned": broker.EndedByReturn} {
		t.Run(sentence+" before the old end", func(t *testing.T) {
			x := newGrantHost(t, nil)
			second := x.extension(x.first, nil)
			x.takeGrants(second)
			x.takeGrantEnd(second, how)
			x.wantTimersAtEndOf(x.first, x.first)
			x.wantAlive(x.runs, true)
			x.passSeconds(601)
			x.wantAlive(x.runs, false)
		})
		t.Run(sentence+" after the old end", func(t *testing.T) {
			x := newGrantHost(t, nil)
			second := x.extension(x.first, nil)
			x.takeGrants(second)
			x.passSeconds(700)
			x.wantAlive(x.runs, true)
			x.takeGrantEnd(second, how)
			x.wantAlive(x.runs, false)
			x.waitPresent(x.first, false)
		})
	}
	t.Run("narrowed after the old end", func(t *testing.T) {
		x := newGrantHost(t, nil)
		second := x.extension(x.first, nil)
		x.takeGrants(second)
		x.passSeconds(700)
		narrower := second
		narrower.Decisions = append(narrower.Decisions,
			x.deployment.Approve("carol", second.Request, func(d *statement.Decision) { d.Duration = 300 }))
		x.takeGrants(narrower)
		x.wantTimersAtEndOf(x.first, narrower)
		x.wantAlive(x.runs, true)
		x.passSeconds(201)
		x.wantAlive(x.runs, false)
	})
	t.Run("by a policy, after the old end", func(t *testing.T) {
		x := newGrantHost(t, nil)
		x.takeGrants(x.extension(x.first, nil))
		x.passSeconds(700)
		without := hosttest.NextRevision(x.deployment, func(doc *policy.Document) {
			doc.Groups["engineers"] = []statement.Person{"erin"}
		})
		if err := x.takePolicy(without.Proofs()[1]); err != nil {
			t.Fatal(err)
		}
		x.wantAlive(x.runs, false)
	})
	t.Run("the old one revoked: its sessions go at once", func(t *testing.T) {
		x := newGrantHost(t, nil)
		second := x.extension(x.first, nil)
		x.takeGrants(second)
		x.takeGrantEnd(x.first, broker.EndedByRevoke)
		x.wantAlive(x.runs, false)
		x.passSeconds(601)
		x.waitPresent(second, true)
	})
}

// takeGrantEnd sends the agent an unsigned frame that ends a grant, as a broker does, and waits until the loop has
// handled it.
func (x *grantHost) takeGrantEnd(d broker.Dossier, how broker.EndedHow) {
	x.t.Helper()
	if err := x.takeEnded(d.Request.Hash(), storage.Tombstone{How: storage.EndedHow(how),
		At: brokertest.Now()}); err != nil {
		x.t.Fatal(err)
	}
	x.settle()
}

// A third grant extends the second: what runs under the first goes on through both, also when the second lapsed long
// ago.
func TestSessionsSurviveSeveralSuccessiveExtensions(t *testing.T) {
	x := newGrantHost(t, nil)
	second := x.extension(x.first, nil)
	third := x.extension(second, nil)
	x.takeGrants(third)
	x.wantTimersAtEndOf(x.first, x.first) // a chain with a link missing is none
	x.takeGrants(second)
	x.wantTimersAtEndOf(x.first, third)
	x.passSeconds(700)
	middle := x.startSudoRun("alice", hosttest.AliceUID)
	x.passSeconds(600)
	x.wantAlive(x.runs, true)
	x.wantAlive(middle, true)
	x.restart(func() {})
	x.wantAlive(x.runs, true)
	x.wantAlive(middle, true)
	x.wantTimersAtEndOf(x.first, third)
	x.wantTimersAtEndOf(second, third)
	x.takeGrantEnd(third, broker.EndedByRevoke)
	x.wantAlive(x.runs, false)
	x.wantAlive(middle, false)
	for _, d := range []broker.Dossier{x.first, second, third} {
		x.waitPresent(d, false)
	}
}

// A revoked extension continues nothing, though the grant that extends it is live.
func TestRevokedExtensionStopsLaterOnesFromProlongingSessions(t *testing.T) {
	x := newGrantHost(t, nil)
	second := x.extension(x.first, nil)
	third := x.extension(second, nil)
	x.takeGrants(second, third)
	x.wantTimersAtEndOf(x.first, third)
	x.takeGrantEnd(second, broker.EndedByRevoke)
	x.wantTimersAtEndOf(x.first, x.first)
	x.passSeconds(601)
	x.wantAlive(x.runs, false)
}

// However often a grant is extended, its unit has a latest end, which systemd knows from its start.
func TestGrantUnitHasMaximumLifetimeDespiteExtensions(t *testing.T) {
	const week = policy.MaxWindow
	d := brokertest.New(t, func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Longest = week
		doc.Roles["db-admin"] = role
	})
	m := newMachine(t, d)
	first := d.Dossier("alice", "db-admin", "db1", week, brokertest.Key(t), "bob")
	m.StoreGrant(first)
	for link, i := first, 0; i < 5; i++ {
		link = d.Extension(link, week, brokertest.Key(t), nil, "bob")
		m.StoreGrant(link)
	}
	g, err := broker.Prove(d.Chain, first)
	if err != nil {
		t.Fatal(err)
	}
	m.startAgent().reconcile(t.Context())
	got := m.Units.Windows[first.Stem()]
	if ceiling := g.From.Add(4 * week); got.Until != ceiling || got.Remaining > got.MaxLife+time.Second ||
		got.MaxLife > (4*week).Std() {
		t.Errorf("armed for %s in %v, with a ceiling of %v; want %s\n%s", got.Until, got.Remaining, got.MaxLife,
			ceiling, m.Log)
	}
}

// An agent may die at any time. The next one finds the deadlines in the dossiers again, and ignores a clock that was
// set back.
func TestExtensionSurvivesARestart(t *testing.T) {
	for sentence, c := range map[string]struct {
		passed    int // before the agent dies
		meanwhile func(x *grantHost, second broker.Dossier)
		alive     bool
	}{
		"before the old end": {0, func(*grantHost, broker.Dossier) {}, true},
		"across the old end": {0, func(x *grantHost, _ broker.Dossier) {
			x.m.Clock.Pass(700 * time.Second)
		}, true},
		"after the old end": {700, func(*grantHost, broker.Dossier) {}, true},
		"across both ends": {0, func(x *grantHost, _ broker.Dossier) {
			x.m.Clock.Pass(1201 * time.Second)
		}, false},
		"across both, with the clock set back": {0, func(x *grantHost, _ broker.Dossier) {
			x.m.Clock.Set(30*time.Second, 1201*time.Second)
		}, false},
		"after the old, the extension over too": {700, func(x *grantHost, _ broker.Dossier) {
			x.m.Clock.Set(0, 501*time.Second)
		}, false},
		"its tombstone came after the old end": {700, func(x *grantHost, second broker.Dossier) {
			x.must(x.m.AgentDir().PutTombstone(second.Request.Hash(),
				storage.Tombstone{How: "revoke", At: brokertest.Now()}))
		}, false},
		"its tombstone came before the old end": {0, func(x *grantHost, second broker.Dossier) {
			x.must(x.m.AgentDir().PutTombstone(second.Request.Hash(),
				storage.Tombstone{How: "revoke", At: brokertest.Now()}))
		}, true},
		"its dossier was lost after the old end": {700, func(x *grantHost, second broker.Dossier) {
			x.m.AgentDir().DropDossier(second.Stem())
		}, false},
		"its record was torn after the old end": {700, func(x *grantHost, second broker.Dossier) {
			x.must(os.WriteFile(filepath.Join(x.m.Dir, "run", openDir, string(second.Stem())+".json"),
				[]byte(`{"grant"`), 0o600))
		}, false},
		"the old dossier was lost after its end": {700, func(x *grantHost, _ broker.Dossier) {
			x.m.AgentDir().DropDossier(x.first.Stem())
		}, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			x := newGrantHost(t, nil)
			second := x.extension(x.first, nil)
			x.takeGrants(second)
			x.passSeconds(c.passed)
			x.wantAlive(x.runs, true)
			x.restart(func() { c.meanwhile(x, second) })
			x.wantAlive(x.runs, c.alive)
		})
	}
}

func (x *grantHost) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// A host whose granting has stopped prolongs nothing that it did not prolong before.
func TestHostThatHasStoppedGrantingIgnoresNewExtensions(t *testing.T) {
	for sentence, after := range map[string]bool{"stopped before the extension came": false, "stopped after it": true} {
		t.Run(sentence, func(t *testing.T) {
			x := newGrantHost(t, nil)
			stop := func() { x.ledger.SetCopied(true) }
			if !after {
				stop()
			}
			x.takeGrants(x.extension(x.first, nil))
			stop()
			x.passSeconds(601)
			x.wantAlive(x.runs, after)
		})
	}
}

// A run that belongs to two grants ends with the first of them to end. When that is no longer the one in whose unit it
// lives, it moves: so it ends in time without an agent.
func TestSessionUnderTwoGrantsMovesToWhicheverEndsFirst(t *testing.T) {
	x := newGrantHost(t, nil)
	other := x.deployment.Dossier("alice", "root", "db1", 900, brokertest.Key(t), "bob", "carol")
	x.takeGrants(other)
	both := x.startSudoRun("alice", hosttest.AliceUID)
	if !strings.Contains(both.Cgroups(), x.first.Stem().Unit()) {
		t.Fatalf("in %s", both.Cgroups())
	}
	second := x.extension(x.first, nil)
	x.takeGrants(second)
	x.wantTimersAtEndOf(x.first, second)
	if !strings.Contains(both.Cgroups(), other.Stem().Unit()) ||
		!strings.Contains(x.runs.Cgroups(), x.first.Stem().Unit()) {
		t.Fatalf("the run of both in %s, of the first alone in %s", both.Cgroups(), x.runs.Cgroups())
	}
	if late := x.startSudoRun("alice", hosttest.AliceUID); !strings.Contains(late.Cgroups(), other.Stem().Unit()) {
		t.Errorf("a new run of both in %s", late.Cgroups())
	}
	x.takeGrantEnd(second, broker.EndedByRevoke)
	wait.For(t, "when the extension is gone, it is back", func() bool {
		return strings.Contains(both.Cgroups(), x.first.Stem().Unit())
	})
	x.restart(func() {})
	x.wantAlive(both, true)
	x.takeGrantEnd(other, broker.EndedByRevoke)
	x.wantAlive(both, false)
	x.wantAlive(x.runs, true)
}
