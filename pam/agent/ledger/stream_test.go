//go:build root

package ledger

import (
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// A hostile broker repeats one frame for ever: the agent writes to disk and journal, and wakes the loop, only once.
func TestDuplicateBrokerFramesCauseNoExtraDiskOrJournalWrites(t *testing.T) {
	deployment := brokertest.New(t, nil)
	refused := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "mallory")
	unknown := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob").Request.Hash()
	for sentence, c := range map[string]struct {
		frame watch.Frame
		file  string
	}{
		"a dossier that opens nothing": {watch.Frame{Dossier: &refused},
			filepath.Join(storage.DossierDir, string(refused.Stem())+".json")},
		"the end of a request never seen": {watch.Frame{Ended: &watch.EndedFrame{Request: unknown,
			How: broker.EndedByRevoke, At: 1}}, filepath.Join(storage.TombstoneDir, unknown.String()+".json")},
		"a beat": {watch.Frame{Index: hosttest.Index(7), Beat: brokertest.Now()}, storage.ContactFile},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := hosttest.NewMachine(t, deployment)
			a := openLedger(m)
			handle := func() os.FileInfo {
				if err := a.NewStream(false, nil).Take(c.frame); err != nil {
					t.Fatal(err)
				}
				info, err := os.Stat(filepath.Join(m.Dir, "host", c.file))
				if err != nil {
					t.Fatal(err)
				}
				return info
			}
			first := handle()
			a.runLoop()
			for range 5 {
				if !os.SameFile(first, handle()) {
					t.Fatal("written again")
				}
			}
			if len(a.changed) != 0 {
				t.Error("the loop was woken again")
			}
			if n := strings.Count(m.Log.String(), "cannot be used on this host"); n > 1 {
				t.Errorf("said %d times", n)
			}
		})
	}
}

// A dossier may be padded up to the size of one frame, and no further: a larger file would not be read again.
func TestGrantProofSizeIsBounded(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, deployment)
	d := hosttest.DBAdminGrant("alice", "db1")(deployment)
	a := openLedger(m)
	for i := range 12 {
		rubbish := d
		for j := range 12 {
			rubbish.Decisions = append(rubbish.Decisions[:len(rubbish.Decisions):len(rubbish.Decisions)],
				statement.Proof{Payload: []byte(fmt.Sprintf("%d %d %s", i, j, strings.Repeat("x", 60<<10))),
					Signatures: [][]byte{{1}}})
		}
		if err := a.takeDossier(rubbish); err != nil {
			t.Fatal(err)
		}
	}
	info, err := os.Stat(filepath.Join(m.Dir, "host", storage.DossierDir, string(d.Stem())+".json"))
	if err != nil || info.Size() > watch.MaxFrame {
		t.Fatalf("%v, %v", info.Size(), err)
	}
}

// A hostile broker named a log index beyond all others. After a policy removed it, the host accepts the indexes of
// other brokers.
func TestHostForgetsTheAuditLogPositionThatARemovedBrokerClaimed(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, deployment)
	d := hosttest.DBAdminGrant("alice", "db1")(deployment)
	m.StoreGrant(d)
	a := openLedger(m)
	a.runLoop()
	if err := a.NewStream(false, nil).Take(watch.Frame{Index: hosttest.Index(1 << 62), Beat: a.clock.Now()}); err != nil {
		t.Fatal(err)
	}
	without := hosttest.NextRevision(deployment, replaceBroker)
	if err := a.takePolicy(without.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	if err := a.NewStream(true, nil).Take(watch.Frame{Index: hosttest.Index(9), Beat: a.clock.Now()}); err != nil {
		t.Fatal(err)
	}
	a.runLoop()
	a.wantOpens(d.Stem(), false)
}

// replaceBroker replaces the only broker with another.
func replaceBroker(doc *policy.Document) {
	_, identity, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		panic(err)
	}
	key, err := storage.PublicKey(identity)
	if err != nil {
		panic(err)
	}
	doc.Brokers = map[statement.BrokerName]policy.Broker{"b2": {Address: "b2:7443", Identity: key,
		CA: doc.Brokers["b1"].CA, Log: doc.Brokers["b1"].Log}}
}

// A broker that knows less than this host has seen (a follower, a restored disk) ends no grant by leaving it out of its
// list.
func TestLaggingBrokerCannotEndGrantsByOmittingThem(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, deployment)
	d := hosttest.DBAdminGrant("alice", "db1")(deployment)
	m.StoreGrant(d)
	a := openLedger(m)
	a.runLoop()
	a.reachedIndex = 10
	for _, c := range []struct {
		index uint64
		stays bool
	}{{9, true}, {10, false}} {
		l := a.NewStream(true, nil)
		if err := l.Take(watch.Frame{Index: hosttest.Index(c.index), Beat: a.clock.Now()}); err != nil {
			t.Fatal(err)
		}
		a.runLoop()
		a.wantOpens(d.Stem(), c.stays)
	}
}

func TestHeartbeatWithSkewedClockDoesNotCountAsBrokerContact(t *testing.T) {
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	m.Clock.Stop()
	a := openLedger(m)
	for sentence, c := range map[string]struct {
		skew  statement.Seconds
		fresh bool
	}{
		"an hour ahead": {3600, false}, "an hour behind": {-3600, false}, "a minute ahead": {broker.MaxAhead, true},
		"now": {0, true},
	} {
		t.Run(sentence, func(t *testing.T) {
			a.contact = Contact{}
			if err := a.NewStream(false, nil).Take(watch.Frame{Beat: a.clock.Now().Add(c.skew)}); err != nil {
				t.Fatal(err)
			}
			if got := a.contact.Wall != 0; got != c.fresh {
				t.Errorf("fresh %v", got)
			}
		})
	}
}

func TestBrokerStreamThatStartsOverIsTreatedAsAFullListOfGrants(t *testing.T) {
	h := newAgingHost(t)
	listed := h.grant("erin")
	first := h.d.Chain.Proofs()[0]
	for name, c := range map[string]struct {
		frame  watch.Frame
		isList bool
	}{
		"a policy without an index":      {watch.Frame{Policy: &first}, true},
		"a grant proof without an index": {watch.Frame{Dossier: &listed}, true},
		"a grant proof with an index":    {watch.Frame{Index: hosttest.Index(1), Dossier: &listed}, false},
		"an index alone":                 {watch.Frame{Index: hosttest.Index(1)}, false},
		"a beat without an index":        {beatOf(h.m), false},
	} {
		t.Log("the stream begins with", name)
		unlisted := h.grant("alice")
		s := h.NewStream(false, nil)
		h.must(s.Take(c.frame))
		if s.HasList() {
			t.Error("the list is complete before its beat")
		}
		h.must(s.Take(watch.Frame{Index: hosttest.Index(1), Beat: h.clock.Now()}))
		if !s.HasList() {
			t.Error("the list is not complete after its beat")
		}
		h.wantOpens(unlisted.Stem(), !c.isList)
	}
}

func TestHostIgnoresHeartbeatsAfterUnreadableFrameUntilFullResync(t *testing.T) {
	h := newAgingHost(t)
	d := h.grant("alice")
	s := h.NewStream(false, nil)
	s.Skip(&watch.BadFrame{Err: errors.New("not JSON")})
	h.must(s.Take(watch.Frame{Ended: &watch.EndedFrame{Request: d.Request.Hash(), How: broker.EndedByRevoke}}))
	h.wantOpens(d.Stem(), false)
	h.m.Clock.Pass(time.Minute)
	h.must(h.NewStream(true, nil).Take(beatOf(h.m)))
	h.must(h.NewStream(true, nil).Take(watch.Frame{}))
	if h.Snapshot().Contact.Wall == h.clock.Now() {
		t.Error("a beat counts as contact")
	}
	h.handleFrames(t, ErrStartOver, beatOf(h.m))
	h.must(h.NewStream(true, nil).Take(watch.Frame{Index: hosttest.Index(1), Beat: h.clock.Now()}))
	if h.Snapshot().Contact.Wall != h.clock.Now() {
		t.Error("the list is no contact")
	}
}

func TestOnlyHeartbeatWithValidCheckpointUpdatesLastBrokerContact(t *testing.T) {
	h := newAgingHost(t)
	h.pass(time.Minute)
	want := h.clock.Now()
	h.m.Clock.Pass(time.Minute)
	h.send(watch.Frame{Beat: h.clock.Now(), Checkpoint: "forged"})
	if got, saved := h.Snapshot().Contact.Wall, h.m.LoadAgentDir().Contact; got != want || saved != want {
		t.Errorf("the last contact is %s, and on disk %s; want %s", got, saved, want)
	}
}

func TestHostAppliesKeyBlocksRestoresAndRemovalsFromBrokerStream(t *testing.T) {
	h := newAgingHost(t)
	d := h.grant("alice")
	key := h.Chain().Current().People["bob"].Keys[0]
	h.must(h.CheckSigners(d.Stem()))
	block := h.d.Sign(statement.Block{Head: h.d.Head(statement.KindBlock, "dave"), Of: "bob", Keys: []statement.Key{key},
		Why: "INC-51"}, "dave")
	h.send(watch.Frame{Blocks: &watch.BlocksFrame{Keys: []watch.KeyStatement{{Key: key, Proof: block}}}})
	if h.CheckSigners(d.Stem()) == nil {
		t.Error("a grant that a blocked key approved may start")
	}

	restore := hosttest.SignRestore(h.d, nil)
	forged := hosttest.SignRestore(h.d, func(r *statement.Restore) { r.Person = "bob" })
	h.handleFrames(t, ErrStartOver, watch.Frame{Restore: &restore})
	old := h.NewStream(true, nil)
	current := h.NewStream(true, nil)
	h.must(errors.Join(current.Take(watch.Frame{Restore: &restore}), current.Take(watch.Frame{Dossier: &d})))
	warnings := len(h.Warnings())
	for _, frame := range []watch.Frame{{Restore: &forged}, {Dossier: &d}} {
		if err := old.Take(frame); !errors.Is(err, ErrOldEpoch) || len(h.Warnings()) != warnings+1 {
			t.Errorf("a broker without the restore: %v; warnings %v", err, h.Warnings())
		}
	}

	removal := hosttest.SignRemoval(h.enrolment.Identity, h.d, nil)
	if err := current.Take(watch.Frame{Removal: &removal}); err == nil || h.Snapshot().Removed == nil {
		t.Errorf("after the removal: %v", err)
	}
}
