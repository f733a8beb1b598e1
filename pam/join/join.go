// Package join enrols this machine with a join code (an invite.Line) from pim-ssh host add.
//
// It runs in `pim-hostd join`. It reaches brokers through the uplink, and never sends the uplink the join code's
// secret. A new enrolment starts from the policy revision whose hash is in the code. The package accepts an enrolment
// token from a broker only if the code's secret authenticates it. The package never changes sshd, sudo or PAM; the
// command does that afterwards, through pam/enforce. Running the command again resumes an interrupted join. Read
// join.go first. pool.go handles a join code that many machines share, replace.go enrols a machine again as a new
// host, and newidentity.go replaces only its identity.
package join

import (
	"cmp"
	"context"
	"crypto"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/pool/tokenfile"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// Machine holds what joining needs from this machine.
type Machine struct {
	AgentDir *storage.AgentDir
	Uplink   link.Uplink
	Broker   string // host:port to dial instead of the join code's address; may be empty
	ID       statement.Hash
	KeyType  statement.KeyType // the key type for a new identity
	HostKeys func(context.Context) ([]statement.Key, error)
	Clock    clock.Clock
	Random   io.Reader
	Log      *slog.Logger

	Replacement *Replacement // nil without --replace
}

// Invitation is a verified join code, with the policy and token that it authenticates.
type Invitation struct {
	Line invite.Line
	// Chain is the policy history up to the revision that the join code identifies. If this machine has used the code
	// before, Chain may include later revisions too.
	Chain policy.Chain
	Pool  statement.PoolName // set if the join code is for a pool

	IsRepeated bool // this machine has already enrolled with this join code
	ChangesKey bool // this machine is already in the pool, but enrolled with a different provisioning key
	// Replaces is this machine's identity, if the join code gives it a new one. See PrepareIdentity.
	Replaces crypto.Signer

	// The enrolment token, as fetched from the broker. It is set only if the join code is for a single host, not a
	// pool, and this machine has not used the code yet.
	letter invite.HostLetter
	next   *Machine // a copy of the Machine with a temporary state directory, used by Replace
}

const newLineHint = "get a new join code from pim-ssh host add"

// Fetch verifies a join code, and that this machine may use it. It changes nothing, here or on the brokers. A machine
// that has already enrolled with the code needs no broker for this, and may use the code after it has expired.
func (m *Machine) Fetch(ctx context.Context, line invite.Line) (Invitation, error) {
	if err := line.Check(invite.Host, 0); err != nil {
		return Invitation{}, err
	}
	if m.Replacement != nil {
		return m.fetchReplacement(ctx, line, *m.Replacement)
	}

	held, err := m.AgentDir.LoadEnrolment()
	isEnrolled := err == nil
	switch {
	case isEnrolled && isEnrolledWith(held, line):
		return m.resume(held, line)
	case !isEnrolled && !errors.Is(err, storage.ErrNotEnrolled) && !m.AgentDir.MayEnrolAgain():
		return Invitation{}, err
	}

	if err := line.Check(invite.Host, m.Clock.Now()); err != nil {
		return Invitation{}, err
	}
	if line.Kind == invite.Pool {
		return m.fetchPool(ctx, line, held)
	}

	in := Invitation{Line: line}
	if in.Chain, err = m.history(ctx, line); err == nil {
		in.letter, err = m.readLetter(ctx, line, in.Chain)
	}
	token, _, _ := statement.OpenAs[statement.HostToken](in.letter.Token) // saving the token verifies it
	switch {
	case broker.KindOf(err) == broker.Unavailable:
	case isEnrolled && storage.IsKey(held.Identity, token.Replaces):
		in.Replaces = held.Identity
	case token.Replaces != "":
		err = broker.Refusef(broker.Conflict, "on "+string(token.Name)+", run: pim-hostd join CODE",
			"this join code gives %s a new identity, but this machine does not have the old one", token.Name)
	case isEnrolled && !m.AgentDir.MayEnrolAgain():
		err = broker.Refusef(broker.Conflict, storage.EnrolledHint,
			"this machine is already enrolled as %s, and not with this join code", held.Host.Name)
	}
	return in, err
}

func isEnrolledWith(held storage.Enrolment, line invite.Line) bool {
	if line.Kind == invite.Host {
		return line.IsTokenSeed(held.Secret)
	}
	_, key := line.ProvisioningKey(held.Chain.Current())
	return held.TokenSigner == key
}

func (m *Machine) resume(held storage.Enrolment, line invite.Line) (Invitation, error) {
	if m.AgentDir.Has(storage.RemovalFile) {
		return Invitation{}, broker.Refusef(broker.Denied, "get a join code for this one host: pim-ssh host add NAME",
			"this machine has already used the join code, and an operator has since removed host %s", held.Host.Name)
	}
	if err := m.AgentDir.CheckMachine(m.ID); err != nil {
		return Invitation{}, err
	}
	chain, _, err := m.AgentDir.Policy()
	return Invitation{Line: line, Chain: chain, Pool: held.TokenBody.Pool, IsRepeated: true}, err
}

func (m *Machine) history(ctx context.Context, line invite.Line) (policy.Chain, error) {
	return line.History(func(after uint64) ([]statement.Proof, error) {
		if after > 0 {
			m.Log.Info("verifying the policy history", "revisions", after)
		}
		return m.Uplink.PoliciesAt(ctx, link.Route{Address: cmp.Or(m.Broker, line.Address), Known: line.Pin}, after)
	})
}

// open connects to the join code's broker, which must prove that it holds a broker key from the policy.
func (m *Machine) open(ctx context.Context, line invite.Line, chain policy.Chain) (*link.Client, error) {
	return m.Uplink.Open(ctx, link.Route{Brokers: chain.Current().Brokers, Address: cmp.Or(m.Broker, line.Address)}, nil)
}

var errUsed = broker.Refusef(broker.Conflict, "if you did not expect that, check pim-ssh host list and tell an operator; "+
	newLineHint, "this join code was already used by another machine, or was cancelled")

func (m *Machine) readLetter(ctx context.Context, line invite.Line, chain policy.Chain) (invite.HostLetter, error) {
	client, err := m.open(ctx, line, chain)
	if err != nil {
		return invite.HostLetter{}, err
	}
	defer client.Close()

	sealed, err := client.Mail(ctx, line.Mailbox())
	if link.IsWrongBroker(err) {
		return invite.HostLetter{}, broker.Refusef(broker.Denied, "tell an operator; if a broker was replaced, "+newLineHint,
			"the server at %s does not have a broker's key, so someone may be intercepting the connection",
			cmp.Or(m.Broker, line.Address))
	}
	if err != nil {
		return invite.HostLetter{}, err
	}

	mail, err := line.Open(sealed)
	if err != nil {
		return invite.HostLetter{}, err
	}
	if mail.Reply != nil {
		return invite.HostLetter{}, errUsed
	}
	return invite.ParseHostLetter(mail.Letter)
}

// Enrol redeems a single host's join code, and returns once the brokers have accepted this machine. The caller then
// starts the agent.
func (m *Machine) Enrol(ctx context.Context, in Invitation) error {
	if in.IsRepeated && m.AgentDir.Has(storage.EnrolledFile) && !m.AgentDir.Has(storage.UnknownHostFile) {
		return nil
	}

	keys, err := m.HostKeys(ctx)
	if err != nil {
		return err
	}
	client, err := m.open(ctx, in.Line, in.Chain)
	if err != nil {
		return err
	}
	defer client.Close()

	if !in.IsRepeated {
		if err := m.save(in); err != nil {
			return err
		}
	}
	held, err := m.AgentDir.LoadEnrolment()
	if err != nil {
		return err
	}

	if err := in.Line.Check(invite.Host, m.Clock.Now()); err != nil {
		return err
	}
	if err := m.claim(ctx, client, in.Line); err != nil {
		return err
	}
	if err := m.submit(ctx, client, in.Chain, held, keys); err != nil {
		return fmt.Errorf("cannot enrol as %s: %w", held.Host.Name, err)
	}

	m.AgentDir.Discard(storage.UnknownHostFile)
	return nil
}

// submit signs an enrolment and sends it to the brokers.
func (m *Machine) submit(ctx context.Context, client *link.Client, chain policy.Chain, e storage.Enrolment, keys []statement.Key) error {
	head, err := tokenfile.NewHead(statement.KindEnrolment, chain, m.Clock.Now(), statement.Day, m.Random)
	if err != nil {
		return err
	}
	head.Host = e.Host.Name
	proof, err := e.Sign(head, m.ID, keys)
	if err == nil {
		_, err = client.Submit(ctx, proof)
	}
	return err
}

// claim tells the broker that this machine has used the join code. The broker then erases the token from the code's
// mailbox, so save must be called first.
func (m *Machine) claim(ctx context.Context, client *link.Client, line invite.Line) error {
	err := client.Reply(ctx, line.Mailbox(), line.SealReply(m.ID[:]))
	switch broker.KindOf(err) {
	case broker.Conflict:
		return errUsed
	// The broker no longer has the join code's mailbox. That is fine, because we already have the token, and enrolling
	// needs nothing else.
	case broker.Missing:
		return nil
	}
	return err
}

// save stores the enrolment token. It also writes UnknownHostFile, which stays until the brokers accept the token. If
// they never do, that file lets root try again with another join code.
func (m *Machine) save(in Invitation) error {
	data, err := tokenfile.File{Chain: in.Chain.Export(), Token: in.letter.Token, Secret: in.letter.Seed}.Encode()
	if err != nil {
		return err
	}
	if _, err := m.AgentDir.Enrol(data, m.ID, m.KeyType, m.Random); err != nil {
		return err
	}
	return m.AgentDir.PutTime(storage.UnknownHostFile, m.Clock.Now())
}
