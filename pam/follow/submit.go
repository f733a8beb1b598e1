package follow

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// A report can be encoded in two forms. Release 0.3.0 understands only the plain form. The full form adds structured
// fields (see statement.Report.WithFields), which brokers accept once their feature level, the rules version, is at
// least 7.
//
// Reports are queued in the plain form, and the fields are added only at the time of sending. So a queued report can
// still be delivered after the host or the brokers are upgraded or downgraded.

// submitter submits this host's signed messages over one connection.
type submitter struct {
	follower *Follower
	client   *link.Client

	// This channel is closed at the connection's first heartbeat. From then on, we know the brokers' last restore from
	// backup (their epoch), and which features they support (their rules version).
	epochKnown     chan struct{}
	firstHeartbeat sync.Once
	rules          atomic.Int64 // the rules version in the latest heartbeat
	policiesSent   bool         // the brokers have every policy revision of this host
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

// tookHeartbeat is called after each valid heartbeat, with the brokers' rules version from it. The first call unblocks the
// reports that submit is holding back.
func (s *submitter) tookHeartbeat(rules int) {
	s.rules.Store(int64(rules))
	s.firstHeartbeat.Do(func() {
		close(s.epochKnown)
		s.follower.noteKnownHost()
	})
}

// submit sends a signed message to the brokers. Only one goroutine may call it at a time.
//
// For two kinds of reports, it first waits for the connection's first heartbeat. If a report has structured fields, the
// heartbeat tells us whether the brokers support them. If it is about a break-glass or console session, we save its
// position in the audit log after sending it. That position includes the number of the brokers' last restore (their
// epoch), which is certain only after the heartbeat.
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

// sendInEitherForm sends a report, and includes its optional structured fields only if the brokers support them. Either
// way, it returns the signed report without those fields, which is the form that the caller saves.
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
		// Try sending the report with its structured fields. Fall back to the plain form if signing fails, which
		// happens if the fields make the report too large. Also fall back if the brokers answer Invalid or Conflict.
		// Invalid can mean that they were restored to a rules version without such fields. Conflict can mean that they
		// already got this report in the plain form, before the agent restarted.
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
	index, err := s.client.Submit(ctx, p)
	// Unavailable can mean that the brokers lack the policy revision that the message refers to, for example after a
	// restore from backup. If that is possible, send them our revisions and try again.
	mayLackPolicy := f.brokersMayLackPolicy() || f.ledger.DoubtsAuditLog()
	if broker.KindOf(err) == broker.Unavailable && mayLackPolicy && !s.policiesSent {
		s.policiesSent = f.handInPolicies(ctx, s.client) == nil
		index, err = s.client.Submit(ctx, p)
	}
	if err == nil {
		f.warnings.clear(finding.BrokersBehind)
	}
	return index, err
}
