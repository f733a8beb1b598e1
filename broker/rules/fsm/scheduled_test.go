package fsm

import (
	"fmt"
	"reflect"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// underRules8And9 runs a test under rules 8, whose results are frozen, and under rules 9. It then replays the log.
func underRules8And9(t *testing.T, name string, test func(t *testing.T, dep *deployment, isNew bool)) {
	for _, rules := range []int{8, 9} {
		t.Run(fmt.Sprint(name, " under rules ", rules), func(t *testing.T) {
			dep := newDeploymentUnder(t, rules)
			test(t, dep, rules == 9)
			dep.replayEvents()
		})
	}
}

// replayEvents replays the audit log as an auditor does, who has the events but not the commands. It checks that the
// replay produces the same events.
func (dep *deployment) replayEvents() {
	dep.t.Helper()
	s := NewState()
	Evolve(s, dep.events[0])
	for s.Index() < dep.state.Index() {
		logged := dep.events[s.Index():]
		c, err := CommandOf(logged[0])
		if err != nil {
			dep.t.Fatalf("%v", err)
		}
		c.Checks = event.ChecksOf(logged[0])
		c.Starts = event.StartChecksOf(logged[0])
		d, _ := Decide(s, c.WithRulesOf(s))
		if len(d.Events) == 0 || !reflect.DeepEqual(d.Events, logged[:min(len(d.Events), len(logged))]) {
			dep.t.Fatalf("the replay gives %v, and the log has %v", kinds(d.Events), kinds(logged))
		}
		for _, e := range d.Events {
			Evolve(s, e)
		}
	}
}

// fileScheduled files a request whose window starts in one minute and ends in two.
func (dep *deployment) fileScheduled() statement.Proof {
	p := dep.signRequestWith(func(r *statement.Request) {
		r.At = dep.now.Add(60)
		r.Duration = 60
	})
	dep.accept(p)
	dep.reload()
	return p
}

func TestAScheduledRequestExpiresWithItsWindow(t *testing.T) {
	underRules8And9(t, "an approval at the end", func(t *testing.T, dep *deployment, _ bool) {
		p := dep.fileScheduled()
		dep.now += 120
		wantKinds(t, dep.tick().Events)
		dep.accept(dep.signApproval("bob", p))
		dep.now++
		wantKinds(t, dep.tick().Events)
	})
	underRules8And9(t, "an approval after the end", func(t *testing.T, dep *deployment, isNew bool) {
		p := dep.fileScheduled()
		end := dep.now.Add(120)
		dep.now = end + 1
		if !isNew {
			dep.accept(dep.signApproval("bob", p))
			return
		}
		beforeTick := dep.refuse(broker.Expired, dep.signApproval("bob", p))
		wantKinds(t, dep.tick().Events, "RequestExpired")
		afterTick := dep.refuse(broker.Expired, dep.signApproval("bob", p))
		if !contains(beforeTick, end.String()) || !contains(afterTick, end.String()) {
			t.Errorf("it expired at %s, but the refusals are %q and %q", end, beforeTick, afterTick)
		}
		if dep.requestOf(p).Dossier.Ended == nil {
			t.Error("hosts and older clients cannot see that the request has ended")
		}
	})
	underRules8And9(t, "an extension and a request without a start", func(t *testing.T, dep *deployment, _ bool) {
		first := dep.openGrant()
		dep.accept(dep.signRequestFor(60))
		dep.accept(dep.signRequestWith(func(r *statement.Request) {
			r.Extends = grantOf(first)
			r.At = dep.now
			r.Duration = 60
		}))
		dep.now += 600
		wantKinds(t, dep.tick().Events)
	})
	underRules8And9(t, "a window after the signed expiry", func(t *testing.T, dep *deployment, _ bool) {
		dep.accept(dep.signRequestWith(func(r *statement.Request) { r.At = r.Expires }))
		dep.now += 3601
		wantKinds(t, dep.tick().Events, "RequestExpired")
	})
}

func TestScheduledRequestsFromBeforeClusterUpgradeExpireWithTheirWindow(t *testing.T) {
	dep := newDeploymentUnder(t, 8)
	missed := dep.fileScheduled()
	dep.now += 600
	dep.fileScheduled()
	dep.accept(dep.signRulesRaise("dave", 9))
	dep.refuse(broker.Expired, dep.signApproval("bob", missed))
	wantKinds(t, dep.tick().Events, "RequestExpired")
	dep.reload()
	dep.now += 121
	wantKinds(t, dep.tick().Events, "RequestExpired")
	dep.replayEvents()
}
