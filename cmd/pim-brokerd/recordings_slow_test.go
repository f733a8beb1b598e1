//go:build slow

package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// onDisk returns how many chunks of a recording a broker has on its own disk, or -1 if it does not answer.
func (r *testCluster) onDisk(name statement.BrokerName, of api.Recording) int {
	calls := r.peerClient("b1")
	defer calls.Close()
	page, err := calls.Chunks(r.t.Context(), r.deployment.Chain.Current().Brokers[name], of, api.ChunkKey{})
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

func TestRecordingReplicasRecoverFromOutageCrashAndCorruption(t *testing.T) {
	newTestClusterWithPolicy(t, brokertest.WithRecordings).steps(
		step{"a broker that was down catches up", downBrokerCatchesUp},
		step{"a broker that is killed while it writes loses nothing", killedWriterLosesNothing},
		step{"an empty disk and a rotten file are repaired", lostChunksAreRepaired},
	)
}

func downBrokerCatchesUp(t *testing.T, r *testCluster) {
	r.kill("b2")
	of := r.record("b1", 3)
	if b1, b3 := r.onDisk("b1", of), r.onDisk("b3", of); b1 != 3 || b3 != 3 {
		t.Errorf("after the acknowledgement b1 has %d pieces, and b3 %d", b1, b3)
	}
	r.wantChunks("b3", of, 3, "b2")
	r.start("b2")
	r.waitOnDisks(of, 3)
}

func killedWriterLosesNothing(t *testing.T, r *testCluster) {
	const pieces = 40
	h := r.deployment.Header("web1", "")
	host := r.web1At("")
	var all []recording.Piece
	for number := range uint64(pieces) {
		all = append(all, r.chunk(h, number+1, 20<<10))
	}
	begun := make(chan struct{})
	sent := make(chan error, 1)
	go func() {
		var err error
		for i, piece := range all {
			if i == pieces/4 {
				close(begun)
			}
			err = cmp.Or(err, r.putChunk(host, piece))
		}
		sent <- err
	}()
	<-begun
	for _, name := range r.names {
		r.kill(name)
	}
	r.startAll()
	r.must(<-sent)
	r.wantChunks("b2", api.RecordingOf(h), pieces)
	r.waitOnDisks(api.RecordingOf(h), pieces)
}

func lostChunksAreRepaired(t *testing.T, r *testCluster) {
	of := r.record("b1", 3)
	read := r.record("b1", 3)
	r.waitOnDisks(of, 3)
	r.waitOnDisks(read, 3)
	r.kill("b1")
	r.must(os.RemoveAll(filepath.Join(r.brokers["b1"].dir, chunksDir)))
	r.start("b1")
	r.waitOnDisks(of, 3)
	r.waitOnDisks(read, 3)

	for i, name := range r.names { // corrupt the files so that each broker keeps only one chunk, and each a different one
		files, _ := filepath.Glob(filepath.Join(r.brokers[name].dir, chunksDir, "days/*/web1/*/*."+string(read.ID)))
		data, err := os.ReadFile(files[0])
		r.must(err)
		lines := strings.SplitAfter(string(data), "\n")
		for at, line := range lines {
			if fields := strings.Fields(line); len(fields) > 2 && fields[2] != fmt.Sprint(i+1) {
				lines[at] = strings.Replace(line, "sealed", "rotten", 1)
			}
		}
		// Overwrite in place, so that the broker never sees a shorter file.
		file, err := os.OpenFile(files[0], os.O_WRONLY, 0)
		r.must(err)
		_, err = file.WriteString(strings.Join(lines, ""))
		r.must(cmp.Or(err, file.Close()))
	}
	r.wantChunks("b3", read, 3)
	if got := r.onDisk("b3", read); got != 3 {
		t.Errorf("b3 has %d pieces after it answered with 3", got)
	}
	r.kill("b2") // without its saved offsets, a broker compares all its chunks with the others'
	r.must(os.RemoveAll(filepath.Join(r.brokers["b2"].dir, chunksDir, "copied.json")))
	r.start("b2")
	r.waitFor("b2 has every piece", func() bool { return r.onDisk("b2", read) == 3 })
}
