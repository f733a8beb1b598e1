//go:build slow

package verifylog

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// restore appends a restore that dave signs for the log as it is now.
func (o *compromisedBroker) restore(epoch uint64, despite string) {
	o.t.Helper()
	state := o.state()
	tree := &tiles.Tree{}
	for _, leaf := range o.leaves {
		tree.Add(leaf)
	}
	head, _ := tree.Head(tree.Size())
	now := state.Now() + 1
	p, err := statement.Sign(statement.Restore{
		Head: statement.Head{V: statement.Version, Kind: statement.KindRestore, Deployment: state.Chain().Deployment(),
			Policy: state.Chain().Ref(), Person: "dave",
			Nonce: fmt.Sprintf("%032x", epoch), Created: now, NotAfter: now + 3600},
		Epoch: epoch, Size: head.Size, Root: head.Root, Why: "all disks burnt", Despite: despite,
	}, signtest.Ed25519("dave"))
	if err != nil {
		o.t.Fatal(err)
	}
	o.file(p, now)
}

// TestRestoreThatLosesKnownEventsVerifiesOnlyIfItDeclaresTheLoss restores a backup with fewer events than the auditor
// and a host have seen.
func TestRestoreThatLosesKnownEventsVerifiesOnlyIfItDeclaresTheLoss(t *testing.T) {
	restoredAt := uint64((&compromisedBroker{t, sampleLog(t)}).epoch())
	ordinary := func(more uint64) string { return statement.BackupEnd{Events: restoredAt + more}.Despite("") }
	for what, c := range map[string]struct {
		despite string
		epoch   uint64 // of what was seen
		says    string
	}{
		"left out, with the operator's reason":         {"the newest backup is of 8 o'clock", 0, ""},
		"left out after the backup's end":              {ordinary(0), 0, ""},
		"rewritten before the backup's end":            {ordinary(1), 0, "forked or rewritten"},
		"left out after an ordinary restore":           {ordinary(0), 1, "forked or rewritten"},
		"left out, without a reason":                   {"", 0, "forked or rewritten"},
		"left out by a broker after the restore":       {"the newest backup is of 8 o'clock", 1, "forked or rewritten"},
		"left out after the restore, without a reason": {"", 1, "forked or rewritten"},
	} {
		o := &compromisedBroker{t, sampleLog(t)}
		o.leaves = o.leaves[:o.epoch()]
		lost := &compromisedBroker{t, slices.Clone(o.leaves)}
		lost.file(lost.report(statement.SessionRefused, statement.LogHead{}), lost.state().Now())
		seen := lost.auditLog().Signed
		o.restore(1, c.despite)
		r := o.auditLog()
		r.Before = []Seen{{Signed: seen, Epoch: c.epoch}}
		_, err := Verify(r, nil)
		if (c.says == "" && err != nil) || (c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says))) {
			t.Errorf("%s: what frank saw: %v, want %q", what, err, c.says)
		}
		backup, err := VerifyLeaves(o.backup())
		if missing := backup.Missing(r.Before); err != nil || (len(missing) == 0) != (c.says == "") {
			t.Errorf("%s: a later backup lacks %d checkpoints: %v", what, len(missing), err)
		}
		o.file(o.reportIn(c.epoch, seen.LogHead), o.state().Now())
		_, err = Verify(o.auditLog(), nil)
		if (c.says == "" && err != nil) || (c.says != "" && err == nil) {
			t.Errorf("%s: what web1 saw: %v", what, err)
		}
	}
}

// reportIn returns web1's next signed report, which says that the host saw this log head in this epoch.
func (o *compromisedBroker) reportIn(epoch uint64, head statement.LogHead) statement.Proof {
	o.t.Helper()
	state := o.state()
	host, _ := state.Host("web1")
	p, err := statement.Sign(statement.Report{
		Head: statement.Head{V: statement.Version, Kind: statement.KindReport, Deployment: state.Chain().Deployment(),
			Policy: state.Chain().Ref(), Host: "web1",
			Nonce: fmt.Sprintf("%032x", 8), Created: state.Now(), NotAfter: state.Now() + 3600},
		Sequence: host.Sequence + 1, What: statement.SessionRefused, Service: "sudo", At: state.Now(), Log: head,
		Epoch: epoch,
	}, signtest.Ed25519("web1 identity"))
	if err != nil {
		o.t.Fatal(err)
	}
	return p
}
