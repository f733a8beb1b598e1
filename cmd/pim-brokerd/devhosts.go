package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
)

// devHosts maps each host of `pim-brokerd dev` to the value of its "tier" label. The hosts' identity keys are in
// DIR/hosts. The hosts are simulated only during the guided tour. Without the tour they stay offline, so a test can
// connect as one of them.
var devHosts = map[statement.HostName]string{"db1": "db", "web1": "web"}

// devHostVersion is the agent version that simulated hosts report.
const devHostVersion = "simulated"

// devHost is a simulated host. It signs and sends what an idle agent would. It reads the broker's state instead of
// keeping its own, so it verifies nothing.
type devHost struct {
	*deployment
	name     statement.HostName
	identity ssh.Signer
	key      statement.Key
	client   *api.Client
	statuses hoststate.Feed
}

// startHost enrols a host, unless an earlier run of `pim-brokerd dev` already did. If the guided tour is on, it then
// simulates the host's agent in the background until ctx ends.
func (d *deployment) startHost(ctx context.Context, name statement.HostName) error {
	path := filepath.Join(d.dir, "hosts", string(name))
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	key, err := makeKey(d.chain.Current().KeyType(), path, string(name))
	if err != nil {
		return err
	}
	text, _ := os.ReadFile(path) // makeKey has just read or written it
	private, err := statement.ParsePrivateKey(text)
	if err != nil {
		return err
	}

	h := &devHost{deployment: d, name: name, key: key}
	if h.identity, err = signer.Open(path); err != nil {
		return err
	}
	if h.client, err = api.NewClient(api.Config{Policy: d.chain.Current(), Identity: private}); err != nil {
		return err
	}
	defer h.client.Close() // closes only idle connections, so the client stays usable

	var isEnrolled, isRemoved bool
	err = d.node.ReadStale(func(state *fsm.State) {
		_, isEnrolled = state.Host(name)
		_, isRemoved = state.RemovedHost(key)
	})
	if err != nil || isRemoved {
		return err
	}
	if !isEnrolled {
		err = h.enrol(ctx)
	}

	if d.hasTour {
		go h.repeat(ctx, h.watch)
		go h.repeat(ctx, h.report)
	}
	return err
}

// enrol registers the simulated host with the broker. Its enrolment token is signed by dave, the trial's operator.
func (h *devHost) enrol(ctx context.Context) error {
	once, onceKey, err := h.chain.Current().KeyType().NewKey(rand.Reader)
	if err != nil {
		return err
	}
	onceSigner, err := ssh.NewSignerFromSigner(once)
	if err != nil {
		return err
	}

	head := h.head(statement.KindHostToken)
	head.Host = ""
	head.Person = "dave"
	token, err := statement.Sign(statement.HostToken{
		Head: head, Name: h.name, Labels: map[string]string{"tier": devHosts[h.name]}, Addresses: []string{string(h.name)},
		Key: onceKey, Expires: head.NotAfter,
	}, h.dave)
	if err != nil {
		return err
	}

	return h.submit(ctx, statement.Enrolment{
		Head: h.head(statement.KindEnrolment), Token: token, MachineID: statement.HashOf([]byte("dev " + h.name)),
		Identity: h.key, HostKeys: []statement.Key{h.key},
	}, onceSigner, h.identity)
}

// repeat calls step in a loop until ctx ends, and only logs errors. The simulated host therefore recovers from
// failures, for example after the user's computer was suspended.
func (h *devHost) repeat(ctx context.Context, step func(context.Context) error) {
	for ctx.Err() == nil {
		if err := step(ctx); err != nil {
			h.log.Warn("a simulated host will try again", "host", h.name, "error", err)
		}
		backoff.Sleep(ctx, time.Second)
	}
}

// watch keeps open the stream that carries the host's status.
func (h *devHost) watch(ctx context.Context) error {
	stream, err := h.client.WatchAsHost(ctx, nil, &h.statuses)
	if err != nil {
		return err
	}
	defer stream.Close()
	for err == nil {
		_, err = stream.NextLine()
	}
	return err
}

// report sends the reports that are due, and then the host's status.
func (h *devHost) report(ctx context.Context) error {
	var host fsm.EnrolledHost
	var due []statement.Report
	err := h.node.ReadStale(func(state *fsm.State) {
		host, _ = state.HostOf(h.key)
		for _, r := range state.RequestsAt(host.Name) {
			isOver := r.Grant != nil && r.ClosedAt != 0
			isReported := slices.ContainsFunc(r.EndedOn.All(), func(e broker.EndedOn) bool { return e.Host == h.name })
			if isOver && !isReported && state.GrantNames(r.Grant, h.name) {
				due = append(due, statement.Report{What: statement.GrantEnded, Grant: string(r.Grant.ID)})
			}
		}
	})
	if err != nil || host.Name == "" { // an operator may have removed the host
		return err
	}

	if host.SeenAt.Add(statement.Day) < clock() {
		due = append(due,
			statement.Report{What: statement.HostReady, Mode: statement.Enforcing, Version: devHostVersion},
			statement.Report{What: statement.HostPrivileges})
	}
	for _, r := range due {
		host.Sequence++
		r.Head = h.head(statement.KindReport)
		r.Sequence = host.Sequence
		r.Service = "pim-hostd"
		r.At = r.Created
		if err := h.submit(ctx, r, h.identity); err != nil {
			return err
		}
	}

	reportCount, err := hoststate.ReportCount{At: clock(), Last: host.Sequence}.Sign(h.identity)
	if err != nil {
		return err
	}
	h.statuses.Publish(hoststate.State{
		Mode: statement.Enforcing, Version: devHostVersion, PolicyVersion: policy.Version, Tally: &reportCount,
	})
	return nil
}

func (h *devHost) submit(ctx context.Context, body statement.Body, signers ...ssh.Signer) error {
	proof, err := statement.Sign(body, signers...)
	if err != nil {
		return err
	}
	_, err = h.client.Submit(ctx, proof)
	return err
}

func (h *devHost) head(kind statement.Kind) statement.Head {
	now := clock()
	return statement.Head{
		V: statement.Version, Kind: kind, Deployment: h.chain.Deployment(), Policy: h.node.Chain().Ref(), Host: h.name,
		Nonce: fmt.Sprintf("%.16x", rand.Text()), Created: now, NotAfter: now + 3600,
	}
}
