package fsm

import (
	"testing"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// warnOfDiskSpace applies a low disk space warning for a broker, and returns the number of events that it produced.
func (dep *deployment) warnOfDiskSpace(name statement.BrokerName) int {
	d, err := dep.apply(WarnOf(event.Room{Broker: name, Days: 12}, dep.now).WithRulesOf(dep.state))
	if err != nil {
		dep.t.Fatalf("%v", err)
	}
	return len(d.Events)
}

func TestLowDiskWarningIsLoggedOncePerDay(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	if dep.warnOfDiskSpace("b1") != 0 {
		t.Error("recorded under rules 5")
	}
	dep.accept(dep.signRulesRaise("dave", 6))
	if dep.warnOfDiskSpace("b9") != 0 || dep.warnOfDiskSpace("b1") != 1 {
		t.Error("want a warning only of a listed broker")
	}
	dep.state = dep.fromSnapshot()
	dep.now = dep.now.Add(statement.Day - 1)
	if dep.warnOfDiskSpace("b1") != 0 {
		t.Error("recorded twice in a day")
	}
	dep.now++
	if dep.warnOfDiskSpace("b1") != 1 {
		t.Error("not recorded on the second day")
	}
}
