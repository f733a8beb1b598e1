package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
)

// web1At returns an API client that authenticates as the host web1. It connects to the named broker, or to any if name
// is "".
func (r *testCluster) web1At(name statement.BrokerName) *api.Client {
	r.t.Helper()
	config := api.Config{Policy: r.deployment.Chain.Current(), Identity: r.host}
	if name != "" {
		config.Address = r.brokers[name].address
	}
	client, err := api.NewClient(config)
	r.must(err)
	r.t.Cleanup(client.Close)
	return client
}

func (r *testCluster) chunk(h recording.Header, number uint64, bytes int) recording.Piece {
	signer, err := ssh.NewSignerFromSigner(r.host)
	r.must(err)
	return r.deployment.Chunk(h, number, bytes, signer)
}

// putChunk uploads a chunk, and retries while the brokers are unavailable, as a host does.
func (r *testCluster) putChunk(at *api.Client, piece recording.Piece) error {
	_, err := untilAnswered(func() (struct{}, error) { return struct{}{}, at.PutPiece(r.t.Context(), piece) })
	return err
}

// record uploads a new recording with the given number of chunks to a broker, as the host web1.
func (r *testCluster) record(at statement.BrokerName, pieces uint64) api.Recording {
	r.t.Helper()
	h := r.deployment.Header("web1", "")
	host := r.web1At(at)
	for number := range pieces {
		r.must(r.putChunk(host, r.chunk(h, number+1, 100)))
	}
	return api.RecordingOf(h)
}

// wantChunks checks that the auditor can list a recording at a broker and read want chunks of it. It retries until the
// brokers in down are exactly those that are reported as unreachable.
func (r *testCluster) wantChunks(at statement.BrokerName, of api.Recording, want int, down ...statement.BrokerName) {
	r.t.Helper()
	auditor := r.at(at, "frank")
	listed := false
	got := 0
	r.waitFor("an answer for all brokers that run", func() bool {
		listed = false
		got = 0
		silent, err := auditor.Recordings(r.t.Context(), api.RecordingQuery{Host: "web1"}, func(one api.Recording) error {
			listed = listed || one == of
			return nil
		})
		if err != nil || !slices.Equal(silent, down) {
			return false
		}
		silent, err = auditor.Pieces(r.t.Context(), of, func(p recording.Piece) error {
			_, _, err := p.Verify()
			got++
			return err
		})
		return err == nil && slices.Equal(silent, down)
	})
	if !listed || got != want {
		r.t.Errorf("%s lists it: %t, and has %d of %d pieces", at, listed, got, want)
	}
}

func TestBrokerRunsWhenRecordingDirectoryIsUnusable(t *testing.T) {
	r := newTestClusterWithPolicy(t, brokertest.WithRecordings)
	r.startAll()
	r.kill("b1")
	r.must(os.RemoveAll(filepath.Join(r.brokers["b1"].dir, chunksDir)))
	write(t, r.brokers["b1"].dir, chunksDir, "no directory")
	r.startAll()
	r.waitForLog("b1", "this broker cannot store session recordings")
	r.wantChunks("", r.record("", 2), 2, "b1")
}

func TestRecordingLimitsInBrokerYAMLAreParsedAndRequireUnits(t *testing.T) {
	c, err := readFile(write(t, t.TempDir(), "broker.yaml", "recordings: {quota: 2TiB, host_share: 5GiB, leave_free: 512MiB}"))
	if want := (recordingstore.Limits{Quota: 2 << 40, HostShare: 5 << 30, LeaveFree: 512 << 20}); err != nil || c.Recordings != want {
		t.Errorf("%+v, %v", c.Recordings, err)
	}
	if _, err := readFile(write(t, t.TempDir(), "broker.yaml", "recordings: {quota: 500}")); !strings.Contains(fmt.Sprint(err), "such as 500GiB") {
		t.Errorf("without a unit: %v", err)
	}
}
