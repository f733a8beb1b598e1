package join

import (
	"context"
	"errors"
	"fmt"
	"os"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// A machine replaces its identity in three steps, and enforces grants throughout:
//
//  1. PrepareIdentity saves the operator's token and a new key.
//  2. The agent waits until everything that the old key has begun to sign is complete. It then calls AllowSwitch, and
//     exits.
//  3. The next agent calls SwitchIdentity before it starts.

// lastReportFile, in storage.NextDir, holds the number of the old identity's last report.
const lastReportFile = "last-report"

func (m *Machine) next() (*storage.AgentDir, error) {
	return storage.NewAgentDir(m.AgentDir.Path(storage.NextDir), m.Log, m.Clock.Wall)
}

// PrepareIdentity saves the token of an invitation that has Replaces set. The join code is not used up, because it is
// worthless without the old identity.
func (m *Machine) PrepareIdentity(in Invitation) (err error) {
	if _, isSaved := m.NextEnrolment(in.Line); isSaved {
		return nil
	}
	next := *m
	if next.AgentDir, err = m.next(); err != nil {
		return err
	}
	if err := next.save(in); err != nil {
		return err
	}
	e, err := next.AgentDir.LoadEnrolment()
	if err != nil {
		return err
	}
	e.Former = in.Replaces
	return next.AgentDir.TakeIdentity(e)
}

// NextEnrolment returns what PrepareIdentity has saved for a join code, until the machine has switched to it.
func (m *Machine) NextEnrolment(line invite.Line) (e storage.Enrolment, isSaved bool) {
	if !HasNextIdentity(m.AgentDir) {
		return e, false
	}
	dir, err := m.next()
	if err == nil {
		e, err = dir.LoadEnrolment()
	}
	return e, err == nil && e.Former != nil && isEnrolledWith(e, line)
}

// HasNextIdentity reports whether a new identity is waiting.
func HasNextIdentity(dir *storage.AgentDir) bool {
	return dir.Has(storage.NextDir, storage.EnrolmentFile)
}

// AllowSwitch notes that the old identity has made its last report.
func AllowSwitch(dir *storage.AgentDir, lastReport uint64) error {
	return atomicfile.Write(dir.Path(storage.NextDir, lastReportFile), fmt.Appendln(nil, lastReport), 0o600)
}

// SwitchIdentity makes the new identity the machine's, if the last agent called AllowSwitch. If the brokers refuse it,
// it is deleted. If they do not answer, they may have accepted it, so the machine takes it, and the agent enrols it again.
func (m *Machine) SwitchIdentity(ctx context.Context) error {
	if !m.AgentDir.Has(storage.NextDir, lastReportFile) {
		return nil
	}
	defer m.AgentDir.Discard(storage.NextDir, lastReportFile) // the old identity may be about to report again
	dir, err := m.next()
	if err != nil {
		return err
	}
	next, err := dir.LoadEnrolment()
	if err != nil {
		return err
	}
	if next.LastReport, err = dir.ReadNumber(lastReportFile); err != nil {
		return err
	}

	switch err := m.enrolInstead(ctx, next); broker.KindOf(err) {
	case broker.Denied, broker.Conflict, broker.Expired, broker.Missing, broker.Invalid:
		return errors.Join(err, os.RemoveAll(dir.Path()))
	default:
		if err != nil {
			m.AgentDir.Discard(storage.EnrolledFile)
		}
	}
	if err := m.AgentDir.TakeIdentity(next); err != nil {
		return err
	}
	m.Log.Info("replaced this host's identity")
	return os.RemoveAll(dir.Path())
}

func (m *Machine) enrolInstead(ctx context.Context, next storage.Enrolment) error {
	chain, _, err := m.AgentDir.Policy()
	if err != nil {
		return err
	}
	keys, err := m.HostKeys(ctx)
	if err != nil {
		return err
	}
	client, err := m.Uplink.Open(ctx, link.Route{Brokers: chain.Current().Brokers, Address: m.Broker}, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	return m.submit(ctx, client, chain, next, keys)
}
