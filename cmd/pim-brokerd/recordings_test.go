package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/recording"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
)

// web1At calls one broker, or with "" any, as the host web1.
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

func (r *testCluster) piece(h recording.Header, number uint64, bytes int) recording.Piece {
	signer, err := ssh.NewSignerFromSigner(r.host)
	r.must(err)
	return r.deployment.Piece(h, number, bytes, signer)
}

// putPiece sends a piece until it is acknowledged, as a host does.
func (r *testCluster) putPiece(at *api.Client, piece recording.Piece) error {
	_, err := untilAnswered(func() (struct{}, error) { return struct{}{}, at.PutPiece(r.t.Context(), piece) })
	return err
}

// record has web1 send a new recording of so many pieces through a broker.
func (r *testCluster) record(at statement.BrokerName, pieces uint64) api.Recording {
	r.t.Helper()
	h := r.deployment.Header("web1", "")
	host := r.web1At(at)
	for number := range pieces {
		r.must(r.putPiece(host, r.piece(h, number+1, 100)))
	}
	return api.RecordingOf(h)
}

// onDisk returns how many pieces of a recording one broker has itself, or -1 if it does not answer.
func (r *testCluster) onDisk(name statement.BrokerName, of api.Recording) int {
	calls := r.ownTLS("b1")
	defer calls.Close()
	page, err := calls.Pieces(r.t.Context(), r.deployment.Chain.Current().Brokers[name], of, api.PieceKey{})
	if err != nil {
		return -1
	}
	return len(page.Pieces)
}

func (r *testCluster) waitOnDisks(of api.Recording, pieces int) {
	r.t.Helper()
	for _, name := range r.names {
		r.waitFor(fmt.Sprintf("%s has %d pieces", name, pieces), func() bool { return r.onDisk(name, of) == pieces })
	}
}

// wantPieces has the auditor list and read a recording at a broker, until exactly these brokers do not answer it.
func (r *testCluster) wantPieces(at statement.BrokerName, of api.Recording, want int, down ...statement.BrokerName) {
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

func TestThreeBrokersKeepRecordings(t *testing.T) {
	newTestClusterWithPolicy(t, brokertest.WithRecordings).steps(
		step{"a broker that was down catches up", downBrokerCatchesUp},
		step{"a broker that is killed while it writes loses nothing", killedWriterLosesNothing},
		step{"an empty disk and a rotten file are repaired", lostPiecesAreRepaired},
	)
}

func downBrokerCatchesUp(t *testing.T, r *testCluster) {
	r.kill("b2")
	of := r.record("b1", 3)
	if b1, b3 := r.onDisk("b1", of), r.onDisk("b3", of); b1 != 3 || b3 != 3 {
		t.Errorf("after the acknowledgement b1 has %d pieces, and b3 %d", b1, b3)
	}
	r.wantPieces("b3", of, 3, "b2")
	r.start("b2")
	r.waitOnDisks(of, 3)
}

func killedWriterLosesNothing(t *testing.T, r *testCluster) {
	const pieces = 40
	h := r.deployment.Header("web1", "")
	host := r.web1At("")
	var all []recording.Piece
	for number := range uint64(pieces) {
		all = append(all, r.piece(h, number+1, 20<<10))
	}
	begun := make(chan struct{})
	sent := make(chan error, 1)
	go func() {
		var err error
		for i, piece := range all {
			if i == pieces/4 {
				close(begun)
			}
			err = cmp.Or(err, r.putPiece(host, piece))
		}
		sent <- err
	}()
	<-begun
	for _, name := range r.names {
		r.kill(name)
	}
	r.startAll()
	r.must(<-sent)
	r.wantPieces("b2", api.RecordingOf(h), pieces)
	r.waitOnDisks(api.RecordingOf(h), pieces)
}

func lostPiecesAreRepaired(t *testing.T, r *testCluster) {
	of := r.record("b1", 3)
	read := r.record("b1", 3)
	r.waitOnDisks(of, 3)
	r.waitOnDisks(read, 3)
	r.kill("b1")
	r.must(os.RemoveAll(filepath.Join(r.brokers["b1"].dir, piecesDir)))
	r.start("b1")
	r.waitOnDisks(of, 3)
	r.waitOnDisks(read, 3)

	for i, name := range r.names { // each broker loses other pieces, and only one of them has each
		files, _ := filepath.Glob(filepath.Join(r.brokers[name].dir, piecesDir, "days/*/web1/*/*."+string(read.ID)))
		data, err := os.ReadFile(files[0])
		r.must(err)
		lines := strings.SplitAfter(string(data), "\n")
		for at, line := range lines {
			if fields := strings.Fields(line); len(fields) > 2 && fields[2] != fmt.Sprint(i+1) {
				lines[at] = strings.Replace(line, "sealed", "rotten", 1)
			}
		}
		file, err := os.OpenFile(files[0], os.O_WRONLY, 0) // in place: the broker must never see it shorter
		r.must(err)
		_, err = file.WriteString(strings.Join(lines, ""))
		r.must(cmp.Or(err, file.Close()))
	}
	r.wantPieces("b3", read, 3)
	if got := r.onDisk("b3", read); got != 3 {
		t.Errorf("b3 has %d pieces after it answered with 3", got)
	}
	r.kill("b2") // without its offsets it compares everything, as it does with each day in turn
	r.must(os.RemoveAll(filepath.Join(r.brokers["b2"].dir, piecesDir, "copied.json")))
	r.start("b2")
	r.waitFor("b2 has every piece", func() bool { return r.onDisk("b2", read) == 3 })
}

func TestABrokerRunsWithoutItsRecordings(t *testing.T) {
	r := newTestClusterWithPolicy(t, brokertest.WithRecordings)
	r.startAll()
	r.kill("b1")
	r.must(os.RemoveAll(filepath.Join(r.brokers["b1"].dir, piecesDir)))
	write(t, r.brokers["b1"].dir, piecesDir, "no directory")
	r.startAll()
	r.waitForLog("b1", "this broker cannot store session recordings")
	r.wantPieces("", r.record("", 2), 2, "b1")
}

func TestLimitsOfRecordingsInBrokerYAML(t *testing.T) {
	c, err := readFile(write(t, t.TempDir(), "broker.yaml", "recordings: {quota: 2TiB, host_share: 5GiB, leave_free: 512MiB}"))
	if want := (recordingstore.Limits{Quota: 2 << 40, HostShare: 5 << 30, LeaveFree: 512 << 20}); err != nil || c.Recordings != want {
		t.Errorf("%+v, %v", c.Recordings, err)
	}
	if _, err := readFile(write(t, t.TempDir(), "broker.yaml", "recordings: {quota: 500}")); !strings.Contains(fmt.Sprint(err), "such as 500GiB") {
		t.Errorf("without a unit: %v", err)
	}
}
