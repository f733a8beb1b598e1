//go:build lab && slow

package lab

import (
	"bytes"
	"context"
	"crypto"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/recording"
	events "pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/lab/labtest"
)

// stolenBroker is an attacker who has the keys and the disk of a deployment's only broker, after alice has worked under
// a recorded role.
type stolenBroker struct {
	fullLab
	grant        string
	login, other statement.RecordingID // two recordings: a terminal session with many chunks, and a single command
	disk         string
	keys         map[string]crypto.Signer // the broker's private keys, by file name
	recipient    policy.Recipient
	front        *forger.Front
}

// TestRecordingsTamperedByBrokerFailVerification has the forger read what a real host recorded, and change it in each
// way that a broker can. frank's pim-ssh talks to the forger, who has the broker's keys.
func TestRecordingsTamperedByBrokerFailVerification(t *testing.T) {
	parallel(t)
	s := &stolenBroker{fullLab: fullLab{labtest.Up(t, "--hosts", "1")}}
	s.grant = s.grantRecorded(t, "db1", "10m")
	shell := s.rootShell(t, "root@db1")
	for _, word := range []string{"secret-one", "secret-two", "secret-three"} {
		prints(t, shell, word)
		s.awaitPlayed(t, s.grant, 0, word+"-42") // so the next one is in another piece
	}
	shell.Type(t, "exit")
	shell.Wait(t, timeout).Want(t, 0)
	s.ssh(t, "alice", "root@db1", "echo secret-command").Want(t, 0)
	s.pim(t, "alice", "cancel", s.grant).Ended(t)
	s.awaitPlayed(t, s.grant, 0, verifiedVerdict+"2 recordings")
	s.KillMachine(t, "db1") // a late report would make the forger's record shorter than the broker's
	s.steal(t)

	t.Run("it reads nothing", s.readsNothing)
	t.Run("what it leaves alone is sound", func(t *testing.T) { s.wantForgeryReported(t, 0, verifiedVerdict, func(*forger.View) {}) })
	t.Run("pieces", s.forgedChunks)
	t.Run("anchors", s.forgedChunkHashes)
}

func (s *stolenBroker) steal(t *testing.T) {
	s.disk = filepath.Join(s.Tree(t, "b1"), "var/lib/pim-ssh/broker")
	s.keys = map[string]crypto.Signer{}
	for _, name := range []string{"identity", "log", "ca"} {
		key, err := statement.ParsePrivateKey(read(t, filepath.Join(s.disk, name)))
		if err != nil {
			t.Fatal(err)
		}
		s.keys[name] = key
	}
	s.recipient = policy.Recipient(regexp.MustCompile(`age1\w+`).Find(s.Get(t, "desk", "/home/frank/recordings.key")))
	s.front = &forger.Front{LogKey: s.signer(t, "log")}
	for id, chunks := range s.chunks(t) {
		s.front.Deployment = headerOf(t, chunks[0]).Deployment
		if len(chunks) >= 4 {
			s.login = id
		} else {
			s.other = id
		}
	}
	if s.login == "" || s.other == "" {
		t.Fatalf("the broker's disk has the recordings %q and %q", s.login, s.other)
	}
	s.front.Show(t, forger.View{Events: s.events(t)})
	var l net.Listener
	s.Inside(t, func() (err error) {
		l, err = net.Listen("tcp4", labtest.Gateway+":7443")
		return err
	})
	s.front.Serve(t, l, s.keys["identity"], func(ctx context.Context) (net.Conn, error) { return s.Dial(ctx, "tcp", "b1:7443") })
}

func (s *stolenBroker) signer(t *testing.T, name string) ssh.Signer {
	t.Helper()
	signer, err := ssh.NewSignerFromKey(s.keys[name])
	if err != nil {
		t.Fatal(err)
	}
	return signer
}

func headerOf(t *testing.T, p recording.Piece) recording.Header {
	t.Helper()
	h, err := p.Claimed()
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// eachFile calls take for every file below a directory on the broker's disk.
func (s *stolenBroker) eachFile(t *testing.T, dir string, take func(path string, data []byte)) {
	t.Helper()
	if err := filepath.WalkDir(filepath.Join(s.disk, dir), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var data []byte
			data, err = os.ReadFile(path)
			take(path, data)
		}
		if errors.Is(err, fs.ErrNotExist) { // the broker is running, and may replace a tile
			return nil
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func (s *stolenBroker) chunks(t *testing.T) map[statement.RecordingID][]recording.Piece {
	t.Helper()
	all := map[statement.RecordingID][]recording.Piece{}
	s.eachFile(t, "pieces/days", func(_ string, data []byte) {
		for _, line := range regexp.MustCompile(`\{.*`).FindAll(data, -1) {
			chunk, err := recording.ParsePiece(line)
			if err != nil {
				t.Fatal(err)
			}
			id := headerOf(t, chunk).Recording
			all[id] = append(all[id], chunk)
		}
	})
	for _, chunks := range all {
		slices.SortFunc(chunks, func(a, b recording.Piece) int { return int(headerOf(t, a).Number) - int(headerOf(t, b).Number) })
	}
	return all
}

func (s *stolenBroker) events(t *testing.T) (all []events.Event) {
	t.Helper()
	auditLog := tiles.FromFS(os.DirFS(filepath.Join(s.disk, "record")))
	key, errKey := statement.KeyOf(s.front.LogKey.PublicKey())
	text, errText := auditLog(logtree.PathCheckpoint)
	signed, errOpen := logtree.Open(text, s.front.Deployment, map[statement.BrokerName]statement.Key{"b1": key})
	_, err := tiles.ReadAfter(tiles.Edge{}, auditLog, signed.LogHead, func(_ uint64, leaf []byte) {
		e, err := events.Decode(leaf)
		if err != nil {
			t.Error(err)
		}
		all = append(all, e)
	})
	if err := errors.Join(errKey, errText, errOpen, err); err != nil || t.Failed() {
		t.Fatal(err)
	}
	return all
}

func (s *stolenBroker) readsNothing(t *testing.T) {
	s.eachFile(t, ".", func(path string, data []byte) {
		if bytes.Contains(data, []byte("secret-")) || (bytes.Contains(data, []byte("AGE-SECRET-KEY")) && filepath.Base(path) != "identity") {
			t.Errorf("%s has a secret in plain text", path)
		}
	})
	_, seal := pem.Decode(read(t, filepath.Join(s.disk, "identity")))
	stolen, err := age.ParseIdentities(bytes.NewReader(seal))
	if err != nil {
		t.Fatal(err)
	}
	franks, err := age.ParseIdentities(bytes.NewReader(s.Get(t, "desk", "/home/frank/recordings.key")))
	if err != nil {
		t.Fatal(err)
	}
	for id, chunks := range s.chunks(t) {
		for i, chunk := range chunks {
			_, errStolen := chunk.Events(stolen...)
			_, errFrank := chunk.Events(franks...)
			if _, locked := errors.AsType[*age.NoIdentityMatchError](errStolen); !locked || errFrank != nil ||
				bytes.Contains(chunk.Sealed, []byte("secret-")) {
				t.Errorf("piece %d of %s: with the broker's keys: %v; with frank's: %v", i+1, id, errStolen, errFrank)
			}
		}
	}
}

// invention is the forged terminal output that the attacker wants frank, the auditor, to see.
const invention = "alice-did-nothing"

// wantForgeryReported serves frank a copy of the broker's data that forge has altered. `pim-ssh audit play` must exit with
// code, print an error that matches pattern, and show none of the forged output.
func (s *stolenBroker) wantForgeryReported(t *testing.T, code int, pattern string, forge func(*forger.View)) {
	t.Helper()
	view := forger.View{Events: s.events(t), Chunks: s.chunks(t)}
	size := len(view.Events)
	forge(&view)
	// The real broker behind the proxy reports the number of events, so pad the log to that size with copies of a
	// certificate event.
	for _, e := range view.Events {
		for issued, is := e.(*events.CertificateIssued); is && len(view.Events) < size; {
			again := *issued
			again.At = view.Events[len(view.Events)-1].Head().At
			view.Events = append(view.Events, &again)
		}
	}
	s.front.Show(t, view)
	got := s.As(t, "frank", "env", "PIM_SSH_BROKER="+labtest.Gateway+":7443", "pim-ssh", "audit", "play", s.grant, "--identity", "recordings.key")
	if got.Code != code || !regexp.MustCompile(pattern).MatchString(got.Err) || strings.Contains(got.Out, invention) {
		t.Errorf("exit code %d; want %d and %q:\n%s%s", got.Code, code, pattern, got.Out, got.Err)
	}
}

// invent forges a chunk with the same header as like. Anybody can encrypt a chunk for frank, but the attacker must sign
// it with the broker's key instead of the host's.
func (s *stolenBroker) invent(t *testing.T, like recording.Piece) recording.Piece {
	t.Helper()
	output := recording.Event{Kind: recording.KindOutput, Data: []byte(invention + "\r\n")}.Append(nil)
	chunk, err := recording.Seal(headerOf(t, like), output, []policy.Recipient{s.recipient}, s.signer(t, "identity"))
	if err != nil {
		t.Fatal(err)
	}
	return chunk
}

func (s *stolenBroker) forgedChunks(t *testing.T) {
	all := s.chunks(t)
	count := len(all[s.login])
	for i := range count {
		next := (i + 1) % count
		for name, c := range map[string]struct {
			says  string
			forge func([]recording.Piece) []recording.Piece
		}{
			"dropped": {`\(.*\) is missing`, func(p []recording.Piece) []recording.Piece { return slices.Delete(p, i, i+1) }},
			"a bit flipped": {"is altered", func(p []recording.Piece) []recording.Piece {
				p[i].Sealed[len(p[i].Sealed)-1] ^= 1
				return p
			}},
			"other content under its header": {"is altered", func(p []recording.Piece) []recording.Piece {
				p[i].Sealed = s.invent(t, p[i]).Sealed
				return p
			}},
			"its header changed": {"is altered", func(p []recording.Piece) []recording.Piece {
				p[i].Proof = forger.WithPayload(t, p[i].Proof, `"root"`, `"bob"`)
				return p
			}},
			"signed by the broker": {"is forged", func(p []recording.Piece) []recording.Piece {
				p[i] = s.invent(t, p[i])
				return p
			}},
			"swapped for one of another recording": {`\(.*\) is missing`, func(p []recording.Piece) []recording.Piece {
				p[i] = all[s.other][0]
				return p
			}},
			"its content swapped with the next": {"is altered", func(p []recording.Piece) []recording.Piece {
				p[i].Sealed, p[next].Sealed = p[next].Sealed, p[i].Sealed
				return p
			}},
			"swapped with the next": {"arrived after chunk", func(p []recording.Piece) []recording.Piece {
				p[i], p[next] = p[next], p[i]
				return p
			}},
		} {
			t.Run(fmt.Sprintf("piece %d %s", i+1, name), func(t *testing.T) {
				named := i + 1
				if name == "swapped with the next" {
					named = min(i, next) + 1
				}
				s.wantForgeryReported(t, 1, fmt.Sprintf("FAULT: .*chunk %d %s", named, c.says),
					func(v *forger.View) { v.Chunks[s.login] = c.forge(v.Chunks[s.login]) })
			})
		}
	}
	t.Run("all dropped", func(t *testing.T) {
		s.wantForgeryReported(t, 1, fmt.Sprintf("FAULT: .*chunks 1 to %d .* are missing", count), func(v *forger.View) { v.Chunks[s.login] = nil })
	})
}

// reportIn returns the host report in an event, or the zero Report if the event has none.
func reportIn(t *testing.T, e events.Event) (r statement.Report) {
	t.Helper()
	if reported, is := e.(*events.HostReported); is {
		if err := statement.DecodeStrict(reported.Proof.Payload, &r); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

// forgedChunkHashes tests forgeries that also alter the audit log, so that its chunk hashes match the remaining chunks.
func (s *stolenBroker) forgedChunkHashes(t *testing.T) {
	chunks := s.chunks(t)[s.login]
	session := headerOf(t, chunks[0]).Session
	last := len(chunks) - 1
	holding := func(is func(statement.Report) bool) func(events.Event) bool {
		return func(e events.Event) bool { return slices.ContainsFunc(expanded(reportIn(t, e)), is) }
	}
	hide := func(v *forger.View, hidden func(statement.Report) bool) {
		v.Events = slices.DeleteFunc(v.Events, holding(hidden))
	}
	isAnchor := func(r statement.Report) bool { return r.Anchor != nil && r.Anchor.ID == s.login }
	// reanchor rewrites the recording's final report, so that it names the chunk to as the last one.
	reanchor := func(v *forger.View, to recording.Piece, sign func(statement.Report, statement.Proof) statement.Proof) {
		for _, e := range v.Events {
			whole := reportIn(t, e)
			for _, r := range whole.Each() {
				if isAnchor(r) && r.Anchor.Last {
					r.Anchor.Pieces = headerOf(t, to).Number
					r.Anchor.Newest = to.Proof.Hash()
					e.(*events.HostReported).Proof = sign(whole, e.(*events.HostReported).Proof)
				}
			}
		}
	}
	asBroker := func(r statement.Report, _ statement.Proof) statement.Proof {
		proof, err := statement.Sign(r, s.signer(t, "identity"))
		if err != nil {
			t.Fatal(err)
		}
		return proof
	}
	const gap, forged = `FAULT: .*the audit log lacks \d+ of the reports of db1`, `FAULT: .*the report "(recorded|batch)" of db1 in event \d+ is forged`
	for name, c := range map[string]struct {
		says  string
		forge func(*forger.View)
	}{
		"left out": {gap, func(v *forger.View) { hide(v, isAnchor) }},
		"left out with the last piece": {gap, func(v *forger.View) {
			hide(v, isAnchor)
			v.Chunks[s.login] = chunks[:last]
		}},
		"left out with the whole session": {gap, func(v *forger.View) {
			hide(v, func(r statement.Report) bool { return r.Session == session })
			v.Chunks[s.login] = nil
		}},
		"one piece earlier, under the host's signature": {forged, func(v *forger.View) {
			v.Chunks[s.login] = chunks[:last]
			reanchor(v, chunks[last-1], func(r statement.Report, old statement.Proof) statement.Proof {
				return statement.Proof{Payload: asBroker(r, old).Payload, Signatures: old.Signatures}
			})
		}},
		"for an invented piece, signed by the broker": {forged, func(v *forger.View) {
			v.Chunks[s.login][last] = s.invent(t, chunks[last])
			reanchor(v, v.Chunks[s.login][last], asBroker)
		}},
	} {
		t.Run(name, func(t *testing.T) { s.wantForgeryReported(t, 1, c.says, c.forge) })
	}
	// This looks like a host that lost its connection. The recording must not be shown as complete.
	t.Run("left out with all that the host reported later", func(t *testing.T) {
		s.wantForgeryReported(t, 8, `the recording is not finished(?s:.*)not finished`, func(v *forger.View) {
			opened := reportIn(t, v.Events[slices.IndexFunc(v.Events, holding(func(r statement.Report) bool { return r.Session == session }))])
			hide(v, func(r statement.Report) bool { return r.Sequence > opened.Sequence })
			v.Chunks[s.login] = chunks[:last]
			v.Listed = []api.Recording{api.RecordingOf(headerOf(t, chunks[0]))}
		})
	})
}
