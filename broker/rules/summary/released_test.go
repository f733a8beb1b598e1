package summary

import "testing"

func TestReleasedOCSFIsTheSameEventAsAMap(t *testing.T) {
	row := Event{ID: "7", At: 1_797_000_000, Kind: "GrantOpened", Person: "alice", Role: "root"}
	got := row.OCSF()
	if unmapped, _ := got["unmapped"].(Event); got["class_uid"] != float64(row.AsOCSF().ClassUID) || unmapped.ID != "7" {
		t.Errorf("got %v", got)
	}
}
