package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestOutageErrorExplainsMissingQuorumAndWhichBrokersToStart(t *testing.T) {
	cause := broker.Refusef(broker.Unavailable, "check the network", "the original error")
	for states, want := range map[string]string{ // one letter for each broker: down, up or ready
		"ddd":   "the original error; check the network",
		"rrd":   "the original error; check the network",
		"dud":   "2 of 3 brokers are needed, but only 1 can be reached; start b1 or b3:",
		"ud":    "2 of 2 brokers are needed, but only 1 can be reached; start b2:",
		"udddd": "3 of 5 brokers are needed, but only 1 can be reached; start 2 of b2, b3, b4, b5:",
		"uud":   "no leader, although 2 of 3 brokers can be reached; start b3, or wait",
		"uuu":   "no leader, although 3 of 3 brokers can be reached; wait",
	} {
		var brokers []reachableJSON
		for i, state := range states {
			brokers = append(brokers, reachableJSON{Name: statement.BrokerName(fmt.Sprint("b", i+1)),
				Reachable: state != 'd', ready: state == 'r'})
		}
		got, _ := errors.AsType[*broker.Error](explainOutage(brokers, cause))
		if got.Kind != broker.Unavailable || !strings.Contains(got.Msg+"; "+got.Hint, want) {
			t.Errorf("%s: got %s; %s, want %s", states, got.Msg, got.Hint, want)
		}
	}
}
