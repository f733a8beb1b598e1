package verifylog

import (
	"testing"

	"pim-ssh/broker/brokertest"
)

// TestAuditLogsRecordedByStateMachineTestsPassVerification replays the logs in package fsm's test data, which include
// the results of proposers' checks.
func TestAuditLogsRecordedByStateMachineTestsPassVerification(t *testing.T) {
	for _, folder := range []string{"released", "rules5"} {
		t.Run(folder, func(t *testing.T) {
			replay, _ := NewReplayAfter(nil, brokertest.Now()+366*24*3600)
			for _, leaf := range sampleLogIn(t, folder) {
				if event, err := replay.Take(leaf); err != nil {
					t.Fatalf("event %d: %v", event.Head().Index, err)
				}
			}
			if err := replay.Done(); err != nil {
				t.Error(err)
			}
		})
	}
}
