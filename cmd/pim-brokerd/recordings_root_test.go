//go:build root

package main

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/recording"
)

// TestRecordingsLeaveDiskSpaceForRaft gives two of three brokers one small disk, and fills it with recordings.
func TestRecordingsLeaveDiskSpaceForRaft(t *testing.T) {
	small := brokertest.Partition(t, `mount -t tmpfs -o size=64m none "$AT"`)
	dir := t.TempDir()
	for _, name := range []string{"b1", "b2"} {
		if err := cmp.Or(os.Mkdir(filepath.Join(small, name), 0o700),
			os.Symlink(filepath.Join(small, name), filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	r := newTestClusterWith(t, dir, os.Args[0], brokertest.WithRecordings)
	sum := r.serveMetrics()
	filler := brokertest.Fill(t, small)
	info, err := os.Stat(filler)
	r.must(cmp.Or(err, os.Truncate(filler, info.Size()-10<<20)))

	h := r.deployment.Header("web1", "")
	host := r.web1At("b3")
	var refused recording.Piece
	number := uint64(0)
	r.waitFor("a piece that only b3 has room for", func() bool {
		number++
		refused = r.chunk(h, number, recording.MaxEvents)
		err = host.PutPiece(t.Context(), refused)
		return broker.KindOf(err) == broker.Unavailable && strings.Contains(err.Error(), "no space left for recordings")
	})
	_, err = r.submit(r.as("alice"), r.newRequest("alice"))
	r.must(err)
	status, err := untilAnswered(func() (api.Cluster, error) { return r.as("dave").Cluster(t.Context()) })
	if err != nil || slices.ContainsFunc(status.Brokers, func(b api.BrokerView) bool { return b.DiskLow }) {
		t.Errorf("%+v, %v", status.Brokers, err)
	}
	if used := sum(`pim_broker_limit_used_ratio{limit="recordings"}`); used < 0.5 || sum("pim_broker_pieces_stored_total") < 2 {
		t.Errorf("the brokers' shares of used room add up to %v", used)
	}
	r.must(os.Remove(filler))
	r.must(r.putChunk(host, refused))
}
