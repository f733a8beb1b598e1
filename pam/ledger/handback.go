package ledger

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/link"
	"pim-ssh/pam/spool"
)

// A backup lacks what happened after it. This host gives restored brokers back what it has of that: its reports of
// break-glass and console entries, and policy revisions.

// submitter files this host's statements over one connection.
type submitter struct {
	f      *Follower
	client *link.Client

	epochKnown  chan struct{} // closed at the stream's first beat: by then the broker has shown its epoch
	firstBeat   sync.Once
	policiesOut bool // the brokers were asked for their policy revision over this connection
}

func (f *Follower) newSubmitter(client *link.Client) *submitter {
	return &submitter{f: f, client: client, epochKnown: make(chan struct{})}
}

// noteFrame is called after each frame that was handled without an error.
func (s *submitter) noteFrame(frame watch.Frame) {
	if frame.Beat != 0 {
		s.firstBeat.Do(func() {
			close(s.epochKnown)
			s.f.noteKnownHost()
		})
	}
}

// submit files a statement. A report of an entry waits until the broker's epoch is known, and is kept with its place
// in the record. One goroutine calls it at a time.
func (s *submitter) submit(ctx context.Context, p statement.Proof) error {
	var report struct {
		What statement.ReportWhat `json:"what"`
	}
	isEntry := json.Unmarshal(p.Payload, &report) == nil && report.What.Entry()
	if isEntry {
		select {
		case <-s.epochKnown:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	facts := s.f.Ledger.Facts()
	index, err := s.client.Submit(ctx, p)
	// brokers that lack the revision which a statement names answer that they are unavailable
	mayLackPolicy := !facts.Epoch.IsZero() && facts.Chain.Ref().Revision > facts.Epoch.Policy.Revision
	if broker.KindOf(err) == broker.Unavailable && mayLackPolicy && !s.policiesOut {
		s.policiesOut = s.f.handInPolicies(ctx, s.client) == nil
		index, err = s.client.Submit(ctx, p)
	}
	if err == nil {
		s.f.Warnings.Clear(brokersBehind)
	}
	if err == nil && isEntry {
		s.f.keepRecorded(spool.Recorded{Epoch: facts.Epoch.Epoch, Index: index}, p)
	}
	return err
}

func (f *Follower) keepRecorded(at spool.Recorded, report statement.Proof) {
	f.Spool.Lock()
	defer f.Spool.Unlock()
	if err := f.Spool.PutRecorded(at, report); err != nil {
		f.Log.Error("the report of an entry was not kept: a restore of the brokers may lose it", "error", err)
	}
}

// reportLostEntries reports again the entries that a restore's backup lacks. Their reviews came later still, so they
// are unreviewed in the restored record. The new reports are on disk before the old ones are removed.
func (f *Follower) reportLostEntries(restore statement.Restore, before spool.Epoch) error {
	f.Spool.Lock()
	all, err := f.Spool.ListRecorded()
	f.Spool.Unlock()
	var lost []spool.Recorded
	for _, at := range all {
		if !mayBeLost(at, restore, before.Epoch) {
			continue
		}
		report, unread := f.Spool.ReadRecorded(at)
		if err, lost = errors.Join(err, unread), append(lost, at); unread == nil {
			f.Reports.Put(report)
		}
	}
	f.Reports.Flush()
	for _, at := range lost {
		err = errors.Join(err, f.Spool.DropRecorded(at))
	}
	return err
}

// mayBeLost reports whether a restored record may lack a report. When in doubt it says yes. known is this host's epoch
// before the restore.
func mayBeLost(at spool.Recorded, restore statement.Restore, known uint64) bool {
	end, said := restore.BackupEnd()
	if !said {
		end = statement.BackupEnd{Events: restore.Size, Epoch: known}
	}
	if at.Epoch > known { // it was reported under an earlier enrolment of this machine, after this restore or another
		return at.Epoch < restore.Epoch
	}
	missedARestore := end.Epoch > known
	return missedARestore || end.Lacks(at.Epoch, at.Index+1)
}

const brokersBehind = "brokers_behind"

// handInPolicies files the policy revisions that this host follows and the brokers lack. The stewards' signatures
// prove them. Without them brokers take no report of this host, and stewards might sign the same number twice.
func (f *Follower) handInPolicies(ctx context.Context, client *link.Client) error {
	proofs := f.Ledger.Facts().Chain.Proofs()
	held := len(proofs)
	for ; held > 0; held-- {
		shown, err := client.Policies(ctx, uint64(held-1))
		if err != nil {
			return err
		}
		if len(shown) > 0 {
			break
		}
	}
	for i, proof := range proofs[held:] {
		if _, err := client.Submit(ctx, proof); err != nil {
			err = fmt.Errorf("the brokers lack policy revision %d, and refuse it from this host: %w", held+i+1, err)
			f.Warnings.Set(finding.Finding{ID: brokersBehind, Where: "policy", What: err.Error(),
				Kind: finding.Connection,
				Next: "an operator: pim-ssh cluster rules; a steward: pim-ssh policy apply CHAINFILE"})
			return err
		}
		f.Log.Warn("handed in a policy revision that the brokers lacked", "revision", held+i+1)
	}
	return nil
}
