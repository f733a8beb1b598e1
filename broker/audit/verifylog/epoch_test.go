package verifylog

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// restore adds dave's restore of the present leaves.
func (o *ownedBroker) restore(epoch uint64, despite string) {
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

// epoch returns the index of the newest EpochBegun.
func (o *ownedBroker) epoch() int {
	o.t.Helper()
	for i := len(o.leaves) - 1; i >= 0; i-- {
		if bytes.Contains(o.leaves[i], []byte(`"kind":"EpochBegun"`)) {
			return i
		}
	}
	o.t.Fatal("no epoch")
	return 0
}

func TestRestoredRecordIsSound(t *testing.T) {
	o := &ownedBroker{t, recorded(t)}
	found, err := Verify(o.record(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(found.Epochs) != 1 || found.Epoch != 1 || found.Epochs[0].Person != "dave" ||
		found.Epochs[0].Index != uint64(o.epoch()) {
		t.Errorf("%+v", found.Epochs)
	}
}

// TestRestoreSettlesAClockThatRanAhead checks that events with a time in the future are sound only if a restore follows
// them.
func TestRestoreSettlesAClockThatRanAhead(t *testing.T) {
	whole := &ownedBroker{t, recorded(t)}
	begun := whole.state().Epoch().Begun
	whole.leaves = slices.DeleteFunc(whole.leaves, func(leaf []byte) bool {
		event, err := event.Decode(leaf)
		return err != nil || (event.Head().Index > uint64(whole.epoch()) && event.Head().At > begun)
	})
	r := whole.record()
	r.Now = begun.Add(10) // the auditor lives in the time that the operator began again
	if _, err := Verify(r, nil); err != nil {
		t.Errorf("restored: %v", err)
	}
	cut := &ownedBroker{t, whole.leaves[:whole.epoch()]}
	r = cut.record()
	r.Now = begun.Add(10)
	if _, err := Verify(r, nil); err == nil || !strings.Contains(err.Error(), "in the future") {
		t.Errorf("before: %v", err)
	}
}

func TestForgedRestoreIsNamed(t *testing.T) {
	for does, edit := range map[string]func(o *ownedBroker){
		"leaves a live grant alone": func(o *ownedBroker) {
			at := o.epoch() + 1
			o.leaves = append(o.leaves[:at:at], o.leaves[at+1:]...)
			o.renumber(at)
		},
		"sets the clock back by itself": func(o *ownedBroker) { o.edit(o.epoch(), `"at":"2026`, `"at":"2025`) },
		"goes back to old rules":        func(o *ownedBroker) { o.edit(o.epoch(), `"rules":5`, `"rules":4`) },
		"names another operator": func(o *ownedBroker) {
			o.edit(o.epoch(), `"person":"dave"`, `"person":"carol"`)
		},
		"moves it": func(o *ownedBroker) {
			at := o.epoch()
			o.leaves[at], o.leaves[at-1] = o.leaves[at-1], o.leaves[at]
			o.renumber(at - 1)
		},
	} {
		o := &ownedBroker{t, recorded(t)}
		edit(o)
		if o.decodes() {
			if _, err := Verify(o.record(), nil); err == nil {
				t.Errorf("a broker that %s is not named", does)
			}
		}
	}
}

// decodes reports whether all leaves are events. If not, Verify has nothing left to find.
func (o *ownedBroker) decodes() bool {
	for _, leaf := range o.leaves {
		if _, err := event.Decode(leaf); err != nil {
			return false
		}
	}
	return true
}

// TestRestoreMayLeaveOutEventsWithAReason restores a backup with fewer events than the auditor and a host have seen.
func TestRestoreMayLeaveOutEventsWithAReason(t *testing.T) {
	restoredAt := uint64((&ownedBroker{t, recorded(t)}).epoch())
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
		o := &ownedBroker{t, recorded(t)}
		o.leaves = o.leaves[:o.epoch()]
		lost := &ownedBroker{t, slices.Clone(o.leaves)}
		lost.file(lost.report(statement.SessionRefused, statement.LogHead{}), lost.state().Now())
		seen := lost.record().Signed
		o.restore(1, c.despite)
		r := o.record()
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
		_, err = Verify(o.record(), nil)
		if (c.says == "" && err != nil) || (c.says != "" && err == nil) {
			t.Errorf("%s: what web1 saw: %v", what, err)
		}
	}
}

// reportIn is web1's next report, with a head that it saw in an epoch.
func (o *ownedBroker) reportIn(epoch uint64, head statement.LogHead) statement.Proof {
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
