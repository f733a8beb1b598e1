package fsm

import "testing"

// Snapshots and digests contain holders, so brokers of two releases must spell them alike.
func TestNameOfWorkloadIdentityInSnapshotsNeverChanges(t *testing.T) {
	if got := workloadHolder("deploy"); got != "machine deploy" {
		t.Error(got)
	}
}
