package transport

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

func TestIncomingRaftEntriesAreSkippedIfTheSnapshotAlreadyHasThem(t *testing.T) {
	request := func(previous, commit uint64, entries ...uint64) raft.AppendEntriesRequest {
		r := raft.AppendEntriesRequest{PrevLogEntry: previous, PrevLogTerm: min(previous, 3), LeaderCommitIndex: commit,
			Entries: []*raft.Log{}}
		for _, index := range entries {
			r.Entries = append(r.Entries, &raft.Log{Index: index})
		}
		return r
	}
	for name, c := range map[string]struct{ sent, want raft.AppendEntriesRequest }{
		"what follows the snapshot is compared by raft": {request(11, 11, 12), request(11, 11, 12)},
		"the snapshot's last entry is not compared":     {request(10, 10, 11), request(0, 10, 11)},
		"entries in the snapshot are left out":          {request(8, 11, 9, 10, 11), request(0, 11, 11)},
		"nothing may be left":                           {request(6, 8, 7, 8), request(0, 8)},
		"only what was compared is committed":           {request(10, 15), request(0, 10)},
		"only what was sent is committed":               {request(11, 15, 12), request(11, 12, 12)},
		"a heartbeat stays one":                         {request(0, 0), request(0, 0)},
	} {
		fitToSnapshot(&c.sent, 10)
		if diff := cmp.Diff(c.want, c.sent); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
