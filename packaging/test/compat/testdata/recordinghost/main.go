// This program is built against a release, whose code signs, encrypts and sends everything. It stands in for that
// release's agent, which records only on a machine with a real sshd and sudo, and sends what that agent sends.
//
//	recordinghost TOKEN                              enrols
//	recordinghost TOKEN RECIPIENT LOGIN SUDO PLAIN   records a login, a sudo run in it and another login, and ends these grants
//	recordinghost TOKEN POOLKEY                      enrols as cache-1 in the pool cache; TOKEN only supplies the policy
//	recordinghost TOKEN POOLKEY GRANT                renews, and reports a sudo run, the grant's end and a console session
package main

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/pooltoken"
	"pim-ssh/broker/recording"
	"pim-ssh/broker/statement"
)

type host struct {
	token    statement.HostToken
	identity ssh.Signer
	brokers  *api.Client
	sent     uint64
}

func main() {
	var file struct {
		Chain  []statement.Proof `json:"chain"`
		Token  statement.Proof   `json:"token"`
		Secret []byte            `json:"secret"`
	}
	check(statement.DecodeStrict(must(os.ReadFile(os.Args[1])), &file))
	seed := sha256.Sum256(file.Secret) // the same identity in each run
	key := ed25519.NewKeyFromSeed(seed[:])
	chain, isPooled := must(client.VerifyChain(file.Chain)), len(os.Args) == 3 || len(os.Args) == 4
	if isPooled {
		request := pooltoken.Request{Chain: chain, Pool: "cache", Address: "127.0.0.1", Now: statement.TimeOf(time.Now()),
			Admitted: must(statement.Open(file.Token)).Body.Header().Created, Life: 3600, Random: rand.Reader}
		own := must(request.ByKey("cache-1", must(ssh.ParsePrivateKey(must(os.ReadFile(os.Args[2]))))))
		file.Token, file.Secret = own.Token, own.Secret
	}
	h := &host{token: must(statement.Open(file.Token)).Body.(statement.HostToken), identity: must(ssh.NewSignerFromKey(key))}
	config := api.Config{Policy: chain.Current(), Identity: key}
	h.brokers = must(api.NewClient(config))
	if len(os.Args) == 2 || isPooled {
		once := must(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(file.Secret)))
		_, sshd, _ := ed25519.GenerateKey(nil)
		h.submit(statement.Enrolment{Head: h.head(statement.KindEnrolment), Token: file.Token, MachineID: statement.HashOf(seed[:]),
			Identity: must(client.PublicKey(key)), HostKeys: []statement.Key{must(client.PublicKey(sshd))}}, once, h.identity)
		if len(os.Args) == 4 {
			h.reportUseAndConsole(os.Args[3])
		}
		return
	}
	recipient, login, sudo := policy.Recipient(os.Args[2]), os.Args[3], os.Args[4]
	shell := statement.Report{Grant: login, Session: "s-1", Service: "sshd", Account: "deploy"}
	run := statement.Report{Grant: login, Session: "s-2", Service: "sudo", Account: "root"} // the login's grant ends first
	h.report(shell, statement.SessionOpened)
	h.report(run, statement.SessionOpened)
	ran := run
	ran.Grant, ran.Command = sudo, "/bin/bash" // only this report names the grant that allowed the run
	h.report(ran, statement.CommandRan)
	h.record(run, recipient, "/bin/bash", "# cat /etc/sha", "dow\r\n")
	h.record(shell, recipient, "", "$ uptime\r\n", "up 3 days\r\n")
	plain := statement.Report{Grant: os.Args[5], Session: "s-3", Service: "sshd", Account: "backup"}
	h.report(plain, statement.SessionOpened)
	h.record(plain, recipient, "", "backup done\r\n")
	for _, grant := range []string{login, sudo, plain.Grant} {
		h.report(statement.Report{Grant: grant, Service: "pim-hostd", Why: "returned"}, statement.GrantEnded)
	}
}

func (h *host) reportUseAndConsole(grant string) {
	h.report(statement.Report{Grant: grant, Service: "sudo", Account: "root", Command: "/usr/bin/true"}, statement.CommandRan)
	h.report(statement.Report{Grant: grant, Service: "pim-hostd", Why: "returned"}, statement.GrantEnded)
	console := statement.Report{Session: "e-1", Service: "login", Account: "root", Items: []string{statement.ItemTTY + "tty1"}}
	h.report(console, statement.HostEntered)
	console.Items = nil
	h.report(console, statement.HostLeft)
}

// record sends a chunk for each output of a session, and then reports the newest hash and the end of the session.
func (h *host) record(session statement.Report, recipient policy.Recipient, command string, outputs ...string) {
	now := statement.TimeOf(time.Now())
	header := recording.Header{Deployment: h.token.Deployment, Host: h.token.Name, Grant: broker.GrantID(session.Grant),
		Session: session.Session, Service: session.Service, Account: session.Account, Began: now, Until: now,
		Recording: statement.RecordingID(strings.Repeat(string(session.Account[:1]), 26))}
	events := recording.NewEvent(0, recording.Begin{Command: command, Columns: 80, Rows: 24}).Append(nil)
	for i, text := range outputs {
		events = recording.Event{Kind: recording.KindOutput, Data: []byte(text)}.Append(events)
		if header.Number, header.Last = uint64(i+1), i == len(outputs)-1; header.Last {
			events = recording.NewEvent(0, recording.End{Status: new(0)}).Append(events)
		}
		chunk := must(recording.Seal(header, events, []policy.Recipient{recipient}, h.identity))
		check(h.brokers.PutPiece(context.Background(), chunk))
		header.Previous, events = chunk.Proof.Hash(), nil
	}
	anchor := session
	anchor.Anchor = &statement.Anchor{ID: header.Recording, Pieces: header.Number, Newest: header.Previous, Last: true}
	h.report(anchor, statement.SessionRecorded)
	h.report(session, statement.SessionClosed)
}

func (h *host) report(r statement.Report, what statement.ReportWhat) {
	h.sent++
	r.Head, r.What, r.Sequence = h.head(statement.KindReport), what, h.sent
	r.At = r.Created
	h.submit(r, h.identity)
}

func (h *host) head(kind statement.Kind) statement.Head {
	head := h.token.Head
	head.Kind, head.Person, head.Host, head.Nonce = kind, "", h.token.Name, fmt.Sprintf("%032x", h.sent)
	head.Created = statement.TimeOf(time.Now())
	head.NotAfter = head.Created.Add(client.FilingLife)
	return head
}

func (h *host) submit(body statement.Body, signers ...ssh.Signer) {
	must(h.brokers.Submit(context.Background(), must(statement.Sign(body, signers...))))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
