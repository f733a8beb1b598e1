package scripts

import (
	"context"
	"crypto"
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// session implements "session HOST REQUEST|- NAME [OUTPUT...]". It sends the reports and the recording of one login under
// the request's grant, or with "-" the recording of a break-glass session. Each OUTPUT becomes one chunk, and may contain
// Go escapes. With no OUTPUT, it only reports the end of the grant.
//
// Two names are special. A session named hidden began an hour ago and is not reported. One named unrecorded sends no
// chunks. The host must have enrolled with hostkey.pub, and recordings are encrypted to $RECIPIENT.
func (s *script) session(ts *testscript.TestScript, _ bool, args []string) {
	host := s.hosts[statement.HostName(args[0])]
	now := statement.TimeOf(time.Now())
	h := recording.Header{Deployment: host.chain.Deployment(), Host: host.head.Host, Session: args[2], Service: "sudo",
		Account: "breakglass", Recording: statement.RecordingID(strings.ToLower(rand.Text())), Began: now, Until: now}
	if args[1] != "-" {
		h.Grant = broker.RequestID(args[1]).Stem().Grant()
		h.Service = "sshd"
		h.Account = "root"
	}
	report := func(what statement.ReportWhat, anchor *statement.Anchor) {
		ts.Check(host.report(statement.Report{What: what, Grant: string(h.Grant), Session: h.Session, Service: h.Service,
			Account: h.Account, Anchor: anchor}))
	}
	if h.Session == "hidden" {
		h.Began = now.Add(-3600)
		report = func(statement.ReportWhat, *statement.Anchor) {}
	}
	outputs := args[3:]
	if len(outputs) == 0 {
		ts.Check(host.report(statement.Report{What: statement.GrantEnded, Grant: string(h.Grant), Service: "pim-hostd"}))
		return
	}
	if h.Grant != "" {
		report(statement.SessionOpened, nil)
		defer report(statement.SessionClosed, nil)
	}
	if h.Session == "unrecorded" {
		return
	}
	key, err := statement.ParsePrivateKey([]byte(ts.ReadFile("hostkey.pub.identity")))
	ts.Check(err)
	client, err := api.NewClient(api.Config{Policy: host.chain.Current(), Identity: key})
	ts.Check(err)
	defer client.Close()
	events := recording.NewEvent(0, recording.Begin{Columns: 80, Rows: 24}).Append(nil)
	for i, quoted := range outputs {
		text, err := strconv.Unquote(`"` + quoted + `"`)
		ts.Check(err)
		h.Number = uint64(i + 1)
		h.Last = i == len(outputs)-1
		events = recording.Event{Kind: recording.KindOutput, Data: []byte(text)}.Append(events)
		chunk, err := recording.Seal(h, events, []policy.Recipient{policy.Recipient(ts.Getenv("RECIPIENT"))}, host.identity)
		ts.Check(err)
		ts.Check(client.PutPiece(context.Background(), chunk))
		h.Previous = chunk.Proof.Hash()
		events = nil
	}
	report(statement.SessionRecorded, &statement.Anchor{ID: h.Recording, Pieces: h.Number, Newest: h.Previous, Last: true})
}

// dropChunk implements "dropchunk NUMBER". It deletes that chunk, counting from 1, from each recording on the broker's
// disk.
func (s *script) dropChunk(ts *testscript.TestScript, _ bool, args []string) {
	number, err := strconv.Atoi(args[0])
	ts.Check(err)
	files, err := filepath.Glob(filepath.Join(s.work, "dev", "broker", "*", "days", "*", "*", "*", "*"))
	ts.Check(err)
	for _, file := range files {
		if lines := strings.FieldsFunc(ts.ReadFile(file), func(r rune) bool { return r == '\n' }); len(lines) >= number {
			ts.Check(os.WriteFile(file, []byte("\n"+strings.Join(slices.Delete(lines, number-1, number), "\n")+"\n"), 0o600))
		}
	}
}

// useGrant implements "usegrant HOST REQUEST [RECIPIENT TEXT]". It sends what pim-hostd sends for a recorded root login
// that prints TEXT, and then reports the end of the grant. Without RECIPIENT and TEXT, it reports only the end. The host
// must have enrolled with hostkey.pub.
func (s *script) useGrant(ts *testscript.TestScript, _ bool, args []string) {
	host := s.hosts[statement.HostName(args[0])]
	grant := broker.RequestID(args[1]).Stem().Grant()
	ended := statement.Report{What: statement.GrantEnded, Grant: string(grant), Service: "pim-hostd"}
	if len(args) == 2 {
		ts.Check(host.report(ended))
		return
	}
	id := statement.RecordingID(strings.ToLower(rand.Text()))
	now := statement.TimeOf(time.Now())
	session := statement.Report{Grant: string(grant), Session: "s-" + args[1][2:6], Service: "sshd", Account: "root"}
	events := recording.NewEvent(0, recording.Begin{Columns: 80, Rows: 24}).Append(nil)
	events = recording.Event{Kind: recording.KindOutput, Data: []byte(args[3] + "\r\n")}.Append(events)
	chunk, err := recording.Seal(recording.Header{Deployment: host.head.Deployment, Host: host.head.Host, Grant: grant,
		Session: session.Session, Service: "sshd", Account: "root", Recording: id, Began: now, Number: 1, Until: now, Last: true},
		events, []policy.Recipient{policy.Recipient(args[2])}, host.identity)
	ts.Check(err)
	key, err := ssh.ParseRawPrivateKey([]byte(ts.ReadFile("hostkey.pub.identity")))
	ts.Check(err)
	brokers, err := api.NewClient(api.Config{Policy: host.chain.Current(), Identity: key.(crypto.Signer)})
	ts.Check(err)
	defer brokers.Close()
	ts.Check(brokers.PutPiece(context.Background(), chunk))
	opened := session
	recorded := session
	closed := session
	opened.What = statement.SessionOpened
	recorded.What = statement.SessionRecorded
	closed.What = statement.SessionClosed
	recorded.Anchor = &statement.Anchor{ID: id, Pieces: 1, Newest: chunk.Proof.Hash(), Last: true}
	for _, r := range []statement.Report{opened, recorded, closed, ended} {
		ts.Check(host.report(r))
	}
}
