package agent

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/spool"
)

// signRestore returns dave's statement that the brokers go on from a record of 200 events.
func signRestore(d *brokertest.Deployment, edit func(*statement.Restore)) statement.Proof {
	body := statement.Restore{Head: d.Head(statement.KindRestore, "dave"), Epoch: 1, Size: 200,
		Root: newTestRecord(d.T, 200, unchanged).head.Root, Why: "all disks burnt"}
	if edit != nil {
		edit(&body)
	}
	return d.Sign(body, body.Person)
}

func addReason(body *statement.Restore) { body.Despite = "the newest backup is of 8 o'clock" }

// dossierAfterRestore returns alice's grant, requested and approved a moment after everything signed so far.
func dossierAfterRestore(deployment *brokertest.Deployment) broker.Dossier {
	d := broker.Dossier{Request: deployment.Ask("alice", "db-strict", "db1", 600, deployment.Keys["alice"],
		func(r *statement.Request) {
			r.Created += 2
			r.NotAfter += 2
		})}
	d.Decisions = []statement.Proof{deployment.Approve("bob", d.Request, func(d *statement.Decision) {
		d.Created += 2
		d.NotAfter += 2
	})}
	return d
}

// Alice works under a grant when the host learns that the brokers were restored.
func TestRestoreEndsEverySession(t *testing.T) {
	t.Parallel()
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	m.Enforce()
	b := newScriptedBroker(t, deployment, deployment.BrokerKey)
	b.record = newTestRecord(t, 230, unchanged)
	s := m.serveWithBroker(b)
	d := strictDossier(deployment)
	beat := func(index uint64) {
		b.sendFrame(api.Frame{Index: at(index), Beat: statement.TimeOf(m.Clock.Wall()),
			Checkpoint: b.record.signed(t, deployment, deployment.LogKey)})
	}
	b.sendFrame(api.Frame{Dossier: &d})
	beat(229)
	hosttest.WaitFor(t, "the grant open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if got := sudo.Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Fatalf("%+v\n%s", got, m.Log)
	}
	if got := sudo.Ask(s.pam, sudoOpen("alice", "postgres")); !got.Allow {
		t.Fatalf("%+v", got)
	}
	proof := signRestore(deployment, nil)
	b.sendFrame(api.Frame{Restore: &proof})
	hosttest.WaitFor(t, "the session gone", sudo.IsDead)
	hosttest.WaitFor(t, "the whole list asked for", func() bool { return b.watches() == 2 })
	if b.watchQueries[1] != "" {
		t.Errorf("it asked for %q", b.watchQueries[1])
	}
	b.sendFrame(api.Frame{Restore: &proof})
	b.sendFrame(api.Frame{Dossier: &d}) // by an owned broker
	beat(231)
	again := dossierAfterRestore(deployment)
	b.sendFrame(api.Frame{Index: at(232), Dossier: &again})
	hosttest.WaitFor(t, "what was granted afterwards", func() bool {
		return hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow
	})
	m.WantPresent(d.Stem(), false)
	if got, err := s.Ledger.ByStem(d.Stem()); err == nil {
		t.Errorf("the old grant is %+v", got)
	}
	hosttest.WaitFor(t, "a report of the new epoch", func() bool {
		return slices.ContainsFunc(b.reports(), func(r statement.Report) bool { return r.Epoch == 1 })
	})
}

// The dossier comes to this host only after the restore, and the agent restarts after that.
func TestRequestBeforeARestoreNeverOpens(t *testing.T) {
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	a := m.startAgent()
	d := strictDossier(deployment)
	if err := a.TakeRestore(signRestore(deployment, nil)); !errors.Is(err, ledger.ErrStartOver) {
		t.Fatal(err)
	}
	if err := a.TakeDossier(d); err != nil {
		t.Fatal(err)
	}
	for _, when := range []string{"at once", "after a restart", "after another"} {
		a.reconcile(t.Context())
		m.WantPresent(d.Stem(), false)
		if !strings.Contains(m.Log.String(), "before the cluster was restored") {
			t.Errorf("%s: the journal does not say why\n%s", when, m.Log)
		}
		_ = a.Close()
		a = m.startAgent()
		if a.Host().Restored == 0 || a.Ledger.Facts().Epoch.Epoch != 1 {
			t.Fatalf("%s: forgotten", when)
		}
	}
	if err := a.TakeDossier(dossierAfterRestore(deployment)); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	if len(a.Ledger.Grants()) == 0 {
		t.Error("what was asked afterwards is not there")
	}
}

// When the host refuses a restore, it goes on to the next broker.
func TestHostAcceptsOnlyValidRestores(t *testing.T) {
	t.Parallel()
	deployment := brokertest.New(t, addRoles)
	other := brokertest.New(t, addRoles)
	first := signRestore(deployment, func(r *statement.Restore) { r.Epoch = 3 })
	resigned := nextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	for sentence, c := range map[string]struct {
		known  *statement.Proof
		policy policy.Chain // a later one; zero: none
		shown  statement.Proof
		want   error
		epoch  uint64 // known afterwards
	}{
		"dave's": {nil, policy.Chain{}, signRestore(deployment, nil), ledger.ErrStartOver, 1},
		"mallory's": {nil, policy.Chain{},
			signRestore(deployment, func(r *statement.Restore) { r.Person = "mallory" }), ledger.ErrOldEpoch, 0},
		"another deployment's": {nil, policy.Chain{}, signRestore(other, nil), ledger.ErrOldEpoch, 0},
		"one signed in the future": {nil, policy.Chain{},
			signRestore(deployment, func(r *statement.Restore) { r.Created += 120; r.NotAfter += 120 }),
			ledger.ErrOldEpoch, 0},
		"one under a policy not heard of": {nil, policy.Chain{},
			signRestore(deployment, func(r *statement.Restore) { r.Policy.Revision = 9 }), ledger.ErrStartOver, 0},
		"no restore at all": {nil, policy.Chain{}, strictDossier(deployment).Request, ledger.ErrOldEpoch, 0},
		"the same again":    {&first, policy.Chain{}, first, nil, 3},
		"an older epoch": {&first, policy.Chain{},
			signRestore(deployment, func(r *statement.Restore) { r.Epoch = 2; r.Created += 9; r.NotAfter += 9 }),
			ledger.ErrOldEpoch, 3},
		"a later epoch": {&first, policy.Chain{},
			signRestore(deployment, func(r *statement.Restore) { r.Epoch = 4 }), ledger.ErrStartOver, 4},
		"another of the same number, later": {&first, policy.Chain{},
			signRestore(deployment, func(r *statement.Restore) { r.Epoch = 3; r.Created += 9; r.NotAfter += 9 }),
			ledger.ErrStartOver,
			3},
		"another of the same, earlier": {&first, policy.Chain{},
			signRestore(deployment, func(r *statement.Restore) { r.Epoch = 3; r.Created -= 9 }), ledger.ErrOldEpoch, 3},
		"an operator's of that time": {nil, resigned, signRestore(deployment, nil), ledger.ErrStartOver, 1},
		"a lower one, when the known operator was dismissed": {&first, resigned,
			signRestoreUnder(deployment, resigned, "carol", func(r *statement.Restore) {
				r.Epoch = 1
				r.Created += 9
				r.NotAfter += 9
			}),
			ledger.ErrStartOver, 1},
		"an older one, when the known operator was dismissed": {&first, resigned,
			signRestore(deployment, func(r *statement.Restore) { r.Epoch = 1; r.Created -= 9 }), nil, 3},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, deployment)
			a := m.startAgent()
			if c.known != nil {
				if err := a.TakeRestore(*c.known); !errors.Is(err, ledger.ErrStartOver) {
					t.Fatal(err)
				}
			}
			if c.policy.Ref().Revision > 0 {
				if err := a.TakePolicy(c.policy.Proofs()[1]); err != nil {
					t.Fatal(err)
				}
			}
			err := a.TakeRestore(c.shown)
			if !errors.Is(err, c.want) || (err == nil) != (c.want == nil) || a.Ledger.Facts().Epoch.Epoch != c.epoch {
				t.Errorf("%v, epoch %d; want %v, %d", err, a.Ledger.Facts().Epoch.Epoch, c.want, c.epoch)
			}
		})
	}
}

// The policy has custodians, and a stolen operator's key signs a restore that names a revision from before them. A
// hostile broker shows it; the host still follows the others.
func TestThreatOperatorAloneCutsNoHostOff(t *testing.T) {
	t.Parallel()
	m, _ := newMachineWithCustodians(t)
	a := m.startAgent()
	chain := a.Ledger.Facts().Chain
	beforeCustodians := func(r *statement.Restore) { r.Epoch, r.Policy = 9, chain.Until(1).Ref() }
	if err := a.TakeRestore(signRestore(m.Deployment, beforeCustodians)); !errors.Is(err, ledger.ErrStartOver) {
		t.Fatal(err)
	}
	if err := a.HandleFrame(m.beat(), &ledger.Listing{Whole: true}); err != nil {
		t.Errorf("a broker that does not show it: %v", err)
	}
	guarded := signRestore(m.Deployment, func(r *statement.Restore) { r.Created += 9; r.NotAfter += 9 })
	for _, name := range []statement.Person{"c1", "c2"} {
		signed, err := statement.SignPayload(statement.KindRestore, guarded.Payload, m.Deployment.Keys[name])
		if err != nil {
			t.Fatal(err)
		}
		guarded = guarded.Add(signed.Signatures...)
	}
	if err := a.TakeRestore(guarded); !errors.Is(err, ledger.ErrStartOver) || a.Ledger.Facts().Epoch.Epoch != 1 {
		t.Fatalf("one that custodians signed: %v", err)
	}
	if err := a.HandleFrame(m.beat(), &ledger.Listing{Whole: true}); !errors.Is(err, ledger.ErrOldEpoch) {
		t.Errorf("a broker that does not show that: %v", err)
	}
}

// signRestoreUnder returns a restore under a later policy.
func signRestoreUnder(d *brokertest.Deployment, chain policy.Chain, person statement.Person,
	edit func(*statement.Restore)) statement.Proof {
	return signRestore(d, func(r *statement.Restore) {
		r.Person, r.Policy = person, chain.Ref()
		edit(r)
	})
}

// The broker sends its dossiers, its beats and its whole list as before the restore.
func TestBrokerOfAnEarlierEpochIsSkipped(t *testing.T) {
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	a := m.startAgent()
	if err := a.TakeRestore(signRestore(deployment, nil)); !errors.Is(err, ledger.ErrStartOver) {
		t.Fatal(err)
	}
	d := dossierAfterRestore(deployment)
	if err := a.TakeDossier(d); err != nil {
		t.Fatal(err)
	}
	before := a.Ledger.Facts().Contact
	stream := &ledger.Listing{Whole: true}
	stranger := strictDossier(deployment)
	for what, frame := range map[string]api.Frame{
		"its beat":  {Index: at(1 << 30), Beat: statement.TimeOf(m.Clock.Wall())},
		"a dossier": {Dossier: &stranger},
	} {
		if err := a.HandleFrame(frame, stream); !errors.Is(err, ledger.ErrOldEpoch) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if after := a.Ledger.Facts().Contact; after != before {
		t.Error("its word counts as fresh")
	}
	if e := a.Ledger.Entries[d.Stem()]; e.Ended != nil {
		t.Error("its list ended a grant of the new epoch")
	}
	if _, taken := a.Ledger.Entries[stranger.Stem()]; taken {
		t.Error("its dossier was taken")
	}
	if err := a.HandleFrame(api.Frame{Ended: &api.EndedFrame{Request: d.Request.Hash(), How: broker.EndedByRevoke}},
		stream); err != nil || a.Ledger.Entries[d.Stem()].Ended == nil {
		t.Errorf("an end is an end, whoever says it: %v", err)
	}
	var after *uint64
	_ = a.PrepareReconnect(ledger.ErrOldEpoch, &after)
	if a.Skip != 1 {
		t.Error("it stays with that broker")
	}
}

// The host saw 300 events of b1, and the backup has 200.
func TestRestoredRecordIsComparedWithTheKnownCheckpoint(t *testing.T) {
	d := brokertest.New(t, addRoles)
	short := newTestRecord(t, 230, 210)       // goes on from the backup, in another way
	long := newTestRecord(t, 700, 210)        // and has outgrown what was seen
	whole := newTestRecord(t, 330, unchanged) // the backup held all
	other := newTestRecord(t, 230, 100)       // does not go on from the backup at all
	all := func(r *statement.Restore) { r.Size, r.Root = 300, newTestRecord(t, 300, unchanged).head.Root }
	for sentence, c := range map[string]struct {
		edit func(*statement.Restore)
		from testRecord
		want error
	}{
		"an older head, nobody says why": {nil, short, audit.ErrShrunk},
		"an older head, and the restore says where its backup ends": {func(r *statement.Restore) {
			r.Despite = statement.BackupEnd{Events: 200}.Despite("")
		}, short, nil},
		"an older head that has grown since":              {nil, long, audit.ErrForked},
		"an older head, and dave says why":                {addReason, short, nil},
		"an older head that has grown, and dave says why": {addReason, long, nil},
		"a head that holds all that was seen":             {all, whole, nil},
		"another record than the one dave signed":         {addReason, other, audit.ErrForked},
		"fewer events than dave signed": {addReason, newTestRecord(t, 150, unchanged),
			audit.ErrShrunk},
		"what was seen, but not what dave signed": {func(r *statement.Restore) {
			r.Size, r.Root = 310, newTestRecord(t, 310, 305).head.Root
		}, whole, audit.ErrForked},
		"a backup of the same length, in which one is another": {func(r *statement.Restore) {
			r.Size, r.Root = 300, newTestRecord(t, 300, 5).head.Root
		}, newTestRecord(t, 330, 5), audit.ErrForked},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, d)
			a := m.startAgent()
			first := newTestRecord(t, 300, unchanged)
			if err := a.TakeCheckpoint(first.signed(t, d, d.LogKey), first.source()); err != nil {
				t.Fatal(err)
			}
			if err := a.TakeRestore(signRestore(d, c.edit)); !errors.Is(err, ledger.ErrStartOver) {
				t.Fatal(err)
			}
			err := a.TakeCheckpoint(c.from.signed(t, d, d.LogKey), c.from.source())
			if !errors.Is(err, c.want) || (err == nil) != (c.want == nil) {
				t.Errorf("%v, want %v", err, c.want)
			}
			if alerted := strings.Contains(m.Log.String(),
				"A BROKER'S RECORD CONTRADICTS"); alerted != (c.want != nil) {
				t.Errorf("loud: %v\n%s", alerted, m.Log)
			}
			if warned := slices.ContainsFunc(a.Warnings.All(), func(f finding.Finding) bool {
				return f.ID == "record_not_believed" && strings.Contains(f.Next, "pim-ssh audit verify")
			}); warned != (c.want != nil) {
				t.Errorf("its state has %+v", a.Warnings.All())
			}
			if err := a.TakeCheckpoint("", nil); err == nil {
				t.Error("no checkpoint at all is taken for a fresh word")
			}
		})
	}
}

// The host deletes no checkpoint that it has seen.
func TestCheckpointThatARestoreLeavesOutIsSetAside(t *testing.T) {
	d := brokertest.New(t, addRoles)
	m := newMachine(t, d)
	a := m.startAgent()
	first := newTestRecord(t, 300, unchanged)
	if err := a.TakeCheckpoint(first.signed(t, d, d.LogKey), first.source()); err != nil {
		t.Fatal(err)
	}
	if err := a.TakeRestore(signRestore(d, addReason)); !errors.Is(err, ledger.ErrStartOver) {
		t.Fatal(err)
	}
	aside, err := os.ReadDir(a.Spool.Path(spool.AsideDir))
	if err != nil || !slices.ContainsFunc(aside, func(e os.DirEntry) bool {
		return strings.HasPrefix(e.Name(), spool.CheckpointFile)
	}) {
		t.Errorf("%v, %v", aside, err)
	}
	_ = a.Close()
	a = m.startAgent()
	if a.LogHead().Size != 0 {
		t.Errorf("after a restart it holds brokers to %+v", a.LogHead())
	}
	dismissed := nextRevision(d, func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	n := newMachine(t, d)
	h := n.startAgent()
	if err := errors.Join(h.TakeCheckpoint(first.signed(t, d, d.LogKey), first.source()),
		h.TakePolicy(dismissed.Proofs()[1])); err != nil {
		t.Fatal(err)
	}
	if err := h.TakeRestore(signRestore(d, addReason)); !errors.Is(err, ledger.ErrStartOver) ||
		h.LogHead().Size != 300 {
		t.Errorf("an operator who is none any more made it forget: %v, %+v", err, h.LogHead())
	}
}

// The backup is older than the policy that took alice's eligibility.
func TestOlderPolicyIsNotFollowed(t *testing.T) {
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	a := m.startAgent()
	lost := nextRevision(deployment, func(doc *policy.Document) {
		doc.Groups = map[policy.GroupName][]statement.Person{"approvers": doc.Groups["approvers"],
			"engineers": {"erin"}}
	})
	if err := a.TakePolicy(lost.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	if err := a.TakeRestore(signRestore(deployment, addReason)); !errors.Is(err, ledger.ErrStartOver) {
		t.Fatal(err)
	}
	d := dossierAfterRestore(deployment) // which brokers that know revision 1 alone would grant
	if err := a.TakePolicy(deployment.Chain.Proofs()[0]); err != nil {
		t.Fatal(err)
	}
	if err := a.TakeDossier(d); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(d.Stem(), false)
	if ref := a.Ledger.Facts().Chain.Ref(); ref.Revision != 2 {
		t.Errorf("policy revision %d", ref.Revision)
	}
}

// Granting stops until a broker shows the restore again.
func TestTornRestoreStopsGranting(t *testing.T) {
	deployment := brokertest.New(t, addRoles)
	m := newMachine(t, deployment)
	a := m.startAgent()
	proof := signRestore(deployment, nil)
	if err := a.TakeRestore(proof); !errors.Is(err, ledger.ErrStartOver) {
		t.Fatal(err)
	}
	_ = a.Close()
	writeSpoolFile(t, m.Spool(), encode(t, proof)[:40], spool.EpochFile)
	for range 2 { // and a restart does not help
		a = m.startAgent()
		d := dossierAfterRestore(deployment)
		if err := a.TakeDossier(d); err != nil {
			t.Fatal(err)
		}
		if err := a.Snapshot().MayOpen(a.Ledger.Entries[d.Stem()].Grant); err == nil ||
			!strings.Contains(err.Error(), "is torn") {
			t.Fatalf("it may open: %v", err)
		}
		_ = a.Close()
	}
	a = m.startAgent()
	if err := a.TakeRestore(proof); !errors.Is(err, ledger.ErrStartOver) {
		t.Fatal(err)
	}
	m.Clock.Pass(3 * time.Second)
	if s := a.Snapshot(); s.Halt != nil || s.Host.Restored == 0 {
		t.Errorf("shown again: %v", s.Halt)
	}
}
