package follow

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// A report has two forms. The plain form is the one that release 0.3.0 understands. The full form adds structured
// fields, which brokers accept from rules version 7 on. Reports are queued in the plain form, and get the fields only
// when they are sent. So a queued report can still be delivered after the host's release or the brokers' rules version
// changes, in either direction.

// submitter submits this host's signed messages over one connection.
type submitter struct {
	follower *Follower
	client   *link.Client

	epochKnown   chan struct{} // closed at the first heartbeat, which gives the broker's epoch and rules version
	firstBeat    sync.Once
	rules        atomic.Int64 // the rules version in the latest heartbeat
	policiesSent bool         // the brokers have every policy revision of this host
}

// sentForm remembers whether the last report was sent with its structured fields. If the answer is lost, the report
// must be resent in the same form even if the rules version has changed, because brokers recognise a repeat by its
// bytes.
type sentForm struct {
	report     statement.Hash // hash of the report without its structured fields
	withFields bool
}

func (f *Follower) newSubmitter(client *link.Client) *submitter {
	return &submitter{follower: f, client: client, epochKnown: make(chan struct{})}
}

// tookBeat is called after each heartbeat that the ledger accepted.
func (s *submitter) tookBeat(rules int) {
	s.rules.Store(int64(rules))
	s.firstBeat.Do(func() {
		close(s.epochKnown)
		s.follower.noteKnownHost()
	})
}

// submit sends a signed message to the brokers. Only one goroutine may call it at a time.
//
// Two kinds of reports first wait for the stream's first heartbeat. A report with structured fields needs the brokers'
// rules version from it. A report of a break-glass or console session needs their epoch, because it is then saved with
// its position in the audit log.
func (s *submitter) submit(ctx context.Context, p statement.Proof) error {
	f := s.follower
	opened, _ := statement.Open(p) // if the message is invalid, the broker reports why
	report, _ := opened.Body.(statement.Report)
	if report.What == statement.HostReady {
		f.readiness.Store(&report)
	}

	hasFacts := report.WithFields().HasFields()
	isBreakglass := report.What.Entry()
	if hasFacts || isBreakglass {
		select {
		case <-s.epochKnown:
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	epoch := f.ledger.Snapshot().Epoch.Epoch
	var index uint64
	var err error
	if hasFacts {
		p, index, err = s.sendInEitherForm(ctx, report)
	} else {
		index, err = s.send(ctx, p)
	}

	if err == nil && isBreakglass {
		if err := f.agentDir.PutSubmitted(storage.LogPosition{Epoch: epoch, Index: index}, p); err != nil {
			f.log.Error("cannot save the report of a break-glass or console session; restoring the brokers from a "+
				"backup may lose it", "error", err)
		}
	}
	return err
}

// sendInEitherForm sends a report with its structured fields if the brokers' rules version allows them, and otherwise
// without. It returns the form without those fields, for the caller to save.
func (s *submitter) sendInEitherForm(ctx context.Context, report statement.Report) (plain statement.Proof, index uint64,
	err error) {
	signer, err := ssh.NewSignerFromKey(s.follower.ledger.Enrolment().Identity)
	if err == nil {
		plain, err = statement.Sign(report.WithoutFields(), signer)
	}
	if err != nil {
		return plain, 0, broker.Refusef(broker.Unavailable, "", "cannot sign a report with this host's identity key: %v", err)
	}

	form := &s.follower.sentForm
	if form.report != plain.Hash() {
		*form = sentForm{report: plain.Hash(), withFields: s.rules.Load() >= feature.ReportFields}
	}
	if form.withFields {
		// Try the report with its structured fields, and fall back to sending it without them in three cases. Signing
		// fails if the fields make it too large. The brokers answer Invalid if they were restored to an older rules
		// version. They answer Conflict if the agent already sent it without the fields before a restart.
		if full, unfit := statement.Sign(report.WithFields(), signer); unfit == nil {
			index, err = s.send(ctx, full)
			if kind := broker.KindOf(err); kind != broker.Invalid && kind != broker.Conflict {
				return plain, index, err
			}
		}
		form.withFields = false
	}

	index, err = s.send(ctx, plain)
	return plain, index, err
}

// send submits a signed message unchanged, and returns its index in the audit log.
func (s *submitter) send(ctx context.Context, p statement.Proof) (uint64, error) {
	f := s.follower
	known := f.ledger.Snapshot()
	index, err := s.client.Submit(ctx, p)
	// Unavailable can mean that the brokers lack the policy revision that the message refers to, for example after a
	// restore from backup. If that is possible, send them our revisions and try again.
	isNewerThanRestore := !known.Epoch.IsZero() && known.Chain.Ref().Revision > known.Epoch.Policy.Revision
	mayLackPolicy := isNewerThanRestore || f.ledger.DoubtsAuditLog()
	if broker.KindOf(err) == broker.Unavailable && mayLackPolicy && !s.policiesSent {
		s.policiesSent = f.handInPolicies(ctx, s.client) == nil
		index, err = s.client.Submit(ctx, p)
	}
	if err == nil {
		f.warnings.clear(finding.BrokersBehind)
	}
	return index, err
}
