//go:build root

package ledger

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

func addReason(body *statement.Restore) { body.Despite = "the newest backup is of 8 o'clock" }

// The dossier comes to this host only after the restore, and the agent restarts after that.
func TestHostRefusesGrantRequestedBeforeBrokerRestore(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := hosttest.NewMachine(t, deployment)
	a := openLedger(m)
	d := hosttest.StrictGrant(deployment)
	if err := a.takeRestore(hosttest.SignRestore(deployment, nil)); !errors.Is(err, ErrStartOver) {
		t.Fatal(err)
	}
	if err := a.takeDossier(d); err != nil {
		t.Fatal(err)
	}
	for _, when := range []string{"at once", "after a restart", "after another"} {
		a.runLoop()
		a.wantOpens(d.Stem(), false)
		if !strings.Contains(m.Log.String(), "before the cluster was restored") {
			t.Errorf("%s: the journal does not say why\n%s", when, m.Log)
		}
		_ = a.Close()
		a = openLedger(m)
		if a.Host().Restored == 0 || a.Snapshot().Epoch.Epoch != 1 {
			t.Fatalf("%s: forgotten", when)
		}
	}
	if err := a.takeDossier(hosttest.GrantAfterRestore(deployment)); err != nil {
		t.Fatal(err)
	}
	a.runLoop()
	if len(a.Find(func(broker.Grant) bool { return true })) == 0 {
		t.Error("what was asked afterwards is not there")
	}
}

// When the host refuses a restore, it goes on to the next broker.
func TestHostAcceptsOnlyValidRestores(t *testing.T) {
	t.Parallel()
	deployment := brokertest.New(t, hosttest.AddRoles)
	other := brokertest.New(t, hosttest.AddRoles)
	first := hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Epoch = 3 })
	resigned := hosttest.NextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	for sentence, c := range map[string]struct {
		known  *statement.Proof
		policy policy.Chain // a later one; zero: none
		shown  statement.Proof
		want   error
		epoch  uint64 // known afterwards
	}{
		"dave's": {nil, policy.Chain{}, hosttest.SignRestore(deployment, nil), ErrStartOver, 1},
		"mallory's": {nil, policy.Chain{},
			hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Person = "mallory" }), ErrOldEpoch, 0},
		"another deployment's": {nil, policy.Chain{}, hosttest.SignRestore(other, nil), ErrOldEpoch, 0},
		"one signed in the future": {nil, policy.Chain{},
			hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Created += 120; r.NotAfter += 120 }),
			ErrOldEpoch, 0},
		"one under a policy not heard of": {nil, policy.Chain{},
			hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Policy.Revision = 9 }), ErrStartOver, 0},
		"no restore at all": {nil, policy.Chain{}, hosttest.StrictGrant(deployment).Request, ErrOldEpoch, 0},
		"the same again":    {&first, policy.Chain{}, first, nil, 3},
		"an older epoch": {&first, policy.Chain{},
			hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Epoch = 2; r.Created += 9; r.NotAfter += 9 }),
			ErrOldEpoch, 3},
		"a later epoch": {&first, policy.Chain{},
			hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Epoch = 4 }), ErrStartOver, 4},
		"another of the same number, later": {&first, policy.Chain{},
			hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Epoch = 3; r.Created += 9; r.NotAfter += 9 }),
			ErrStartOver,
			3},
		"another of the same, earlier": {&first, policy.Chain{},
			hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Epoch = 3; r.Created -= 9 }), ErrOldEpoch, 3},
		"an operator's of that time": {nil, resigned, hosttest.SignRestore(deployment, nil), ErrStartOver, 1},
		"a lower one, when the known operator was dismissed": {&first, resigned,
			signRestoreUnder(deployment, resigned, "carol", func(r *statement.Restore) {
				r.Epoch = 1
				r.Created += 9
				r.NotAfter += 9
			}),
			ErrStartOver, 1},
		"an older one, when the known operator was dismissed": {&first, resigned,
			hosttest.SignRestore(deployment, func(r *statement.Restore) { r.Epoch = 1; r.Created -= 9 }), nil, 3},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := hosttest.NewMachine(t, deployment)
			a := openLedger(m)
			if c.known != nil {
				if err := a.takeRestore(*c.known); !errors.Is(err, ErrStartOver) {
					t.Fatal(err)
				}
			}
			if c.policy.Ref().Revision > 0 {
				if err := a.takePolicy(c.policy.Proofs()[1]); err != nil {
					t.Fatal(err)
				}
			}
			err := a.takeRestore(c.shown)
			if !errors.Is(err, c.want) || (err == nil) != (c.want == nil) || a.Snapshot().Epoch.Epoch != c.epoch {
				t.Errorf("%v, epoch %d; want %v, %d", err, a.Snapshot().Epoch.Epoch, c.want, c.epoch)
			}
		})
	}
}

// The policy has custodians, and a stolen operator's key signs a restore that names a revision from before them. A
// hostile broker shows it; the host still follows the others.
func TestThreat_RestoreSignedByOperatorAloneCannotCutHostOff(t *testing.T) {
	t.Parallel()
	m, _ := newMachineWithCustodians(t)
	a := openLedger(m)
	chain := a.Snapshot().Chain
	beforeCustodians := func(r *statement.Restore) {
		r.Epoch = 9
		r.Policy = chain.Until(1).Ref()
	}
	if err := a.takeRestore(hosttest.SignRestore(m.Deployment, beforeCustodians)); !errors.Is(err, ErrStartOver) {
		t.Fatal(err)
	}
	if err := a.NewStream(true, nil).Take(beatOf(m)); err != nil {
		t.Errorf("a broker that does not show it: %v", err)
	}
	guarded := hosttest.SignRestore(m.Deployment, func(r *statement.Restore) { r.Created += 9; r.NotAfter += 9 })
	for _, name := range []statement.Person{"c1", "c2"} {
		signed, err := statement.SignPayload(statement.KindRestore, guarded.Payload, m.Deployment.Keys[name])
		if err != nil {
			t.Fatal(err)
		}
		guarded = guarded.Add(signed.Signatures...)
	}
	if err := a.takeRestore(guarded); !errors.Is(err, ErrStartOver) || a.Snapshot().Epoch.Epoch != 1 {
		t.Fatalf("one that custodians signed: %v", err)
	}
	if err := a.NewStream(true, nil).Take(beatOf(m)); !errors.Is(err, ErrOldEpoch) {
		t.Errorf("a broker that does not show that: %v", err)
	}
}

// signRestoreUnder returns a restore that the given user has signed under the newest revision of chain.
func signRestoreUnder(d *brokertest.Deployment, chain policy.Chain, person statement.Person,
	edit func(*statement.Restore)) statement.Proof {
	return hosttest.SignRestore(d, func(r *statement.Restore) {
		r.Person = person
		r.Policy = chain.Ref()
		edit(r)
	})
}

// The broker sends its dossiers, its beats and its whole list as before the restore.
func TestHostIgnoresBrokerThatMissedRestore(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := hosttest.NewMachine(t, deployment)
	a := openLedger(m)
	if err := a.takeRestore(hosttest.SignRestore(deployment, nil)); !errors.Is(err, ErrStartOver) {
		t.Fatal(err)
	}
	d := hosttest.GrantAfterRestore(deployment)
	if err := a.takeDossier(d); err != nil {
		t.Fatal(err)
	}
	before := a.Snapshot().Contact
	stream := a.NewStream(true, nil)
	stranger := hosttest.StrictGrant(deployment)
	for what, frame := range map[string]watch.Frame{
		"its beat":  {Index: hosttest.Index(1 << 30), Beat: statement.TimeOf(m.Clock.Wall())},
		"a dossier": {Dossier: &stranger},
	} {
		if err := stream.Take(frame); !errors.Is(err, ErrOldEpoch) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if after := a.Snapshot().Contact; after != before {
		t.Error("its word counts as fresh")
	}
	if e := a.dossiers[d.Stem()]; e.grant.Tombstone != nil {
		t.Error("its list ended a grant of the new epoch")
	}
	if _, taken := a.dossiers[stranger.Stem()]; taken {
		t.Error("its dossier was taken")
	}
	if err := stream.Take(watch.Frame{Ended: &watch.EndedFrame{Request: d.Request.Hash(), How: broker.EndedByRevoke}}); err != nil || a.dossiers[d.Stem()].grant.Tombstone == nil {
		t.Errorf("an end is an end, whoever says it: %v", err)
	}
}

// The host saw 300 events of b1, and the backup has 200.
func TestHostChecksRestoredAuditLogAgainstSavedCheckpoint(t *testing.T) {
	d := brokertest.New(t, hosttest.AddRoles)
	short := hosttest.NewAuditLog(t, 230, 210)                // goes on from the backup, in another way
	long := hosttest.NewAuditLog(t, 700, 210)                 // and has outgrown what was seen
	whole := hosttest.NewAuditLog(t, 330, hosttest.Unchanged) // the backup held all
	other := hosttest.NewAuditLog(t, 230, 100)                // does not go on from the backup at all
	all := func(r *statement.Restore) {
		r.Size = 300
		r.Root = hosttest.NewAuditLog(t, 300, hosttest.Unchanged).Head.Root
	}
	for sentence, c := range map[string]struct {
		edit func(*statement.Restore)
		from hosttest.AuditLog
		want error
	}{
		"an older head, nobody says why": {nil, short, logtree.ErrShrunk},
		"an older head, and the restore says where its backup ends": {func(r *statement.Restore) {
			r.Despite = statement.BackupEnd{Events: 200}.Despite("")
		}, short, nil},
		"an older head that has grown since":              {nil, long, logtree.ErrForked},
		"an older head, and dave says why":                {addReason, short, nil},
		"an older head that has grown, and dave says why": {addReason, long, nil},
		"a head that holds all that was seen":             {all, whole, nil},
		"another record than the one dave signed":         {addReason, other, logtree.ErrForked},
		"fewer events than dave signed": {addReason, hosttest.NewAuditLog(t, 150, hosttest.Unchanged),
			logtree.ErrShrunk},
		"what was seen, but not what dave signed": {func(r *statement.Restore) {
			r.Size = 310
			r.Root = hosttest.NewAuditLog(t, 310, 305).Head.Root
		}, whole, logtree.ErrForked},
		"a backup of the same length, in which one is another": {func(r *statement.Restore) {
			r.Size = 300
			r.Root = hosttest.NewAuditLog(t, 300, 5).Head.Root
		}, hosttest.NewAuditLog(t, 330, 5), logtree.ErrForked},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := hosttest.NewMachine(t, d)
			a := openLedger(m)
			first := hosttest.NewAuditLog(t, 300, hosttest.Unchanged)
			if err := a.takeCheckpoint(first.Signed(t, d, d.LogKey), first.Source()); err != nil {
				t.Fatal(err)
			}
			if err := a.takeRestore(hosttest.SignRestore(d, c.edit)); !errors.Is(err, ErrStartOver) {
				t.Fatal(err)
			}
			err := a.takeCheckpoint(c.from.Signed(t, d, d.LogKey), c.from.Source())
			if !errors.Is(err, c.want) || (err == nil) != (c.want == nil) {
				t.Errorf("%v, want %v", err, c.want)
			}
			if alerted := strings.Contains(m.Log.String(),
				"A BROKER'S AUDIT LOG CONTRADICTS"); alerted != (c.want != nil) {
				t.Errorf("loud: %v\n%s", alerted, m.Log)
			}
			if warned := slices.ContainsFunc(a.Warnings(), func(f finding.Finding) bool {
				return f.ID == "record_not_believed" && strings.Contains(f.Next, "pim-ssh audit verify")
			}); warned != (c.want != nil) {
				t.Errorf("its state has %+v", a.Warnings())
			}
			if err := a.takeCheckpoint("", nil); err == nil {
				t.Error("no checkpoint at all is taken for a fresh word")
			}
		})
	}
}

// The host deletes no checkpoint that it has seen.
func TestCheckpointDiscardedByRestoreIsMovedAsideNotDeleted(t *testing.T) {
	d := brokertest.New(t, hosttest.AddRoles)
	m := hosttest.NewMachine(t, d)
	a := openLedger(m)
	first := hosttest.NewAuditLog(t, 300, hosttest.Unchanged)
	if err := a.takeCheckpoint(first.Signed(t, d, d.LogKey), first.Source()); err != nil {
		t.Fatal(err)
	}
	if err := a.takeRestore(hosttest.SignRestore(d, addReason)); !errors.Is(err, ErrStartOver) {
		t.Fatal(err)
	}
	aside, err := os.ReadDir(a.agentDir.Path(storage.AsideDir))
	if err != nil || !slices.ContainsFunc(aside, func(e os.DirEntry) bool {
		return strings.HasPrefix(e.Name(), storage.CheckpointFile)
	}) {
		t.Errorf("%v, %v", aside, err)
	}
	_ = a.Close()
	a = openLedger(m)
	if a.logHead().Size != 0 {
		t.Errorf("after a restart it holds brokers to %+v", a.logHead())
	}
	dismissed := hosttest.NextRevision(d, func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	n := hosttest.NewMachine(t, d)
	h := openLedger(n)
	if err := errors.Join(h.takeCheckpoint(first.Signed(t, d, d.LogKey), first.Source()),
		h.takePolicy(dismissed.Proofs()[1])); err != nil {
		t.Fatal(err)
	}
	if err := h.takeRestore(hosttest.SignRestore(d, addReason)); !errors.Is(err, ErrStartOver) ||
		h.logHead().Size != 300 {
		t.Errorf("an operator who is none any more made it forget: %v, %+v", err, h.logHead())
	}
}

// The backup is older than the policy that took alice's eligibility.
func TestHostKeepsNewerPolicyAfterRestoreOfOlderBackup(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := hosttest.NewMachine(t, deployment)
	a := openLedger(m)
	lost := hosttest.NextRevision(deployment, func(doc *policy.Document) {
		doc.Groups = map[policy.GroupName][]statement.Person{"approvers": doc.Groups["approvers"],
			"engineers": {"erin"}}
	})
	if err := a.takePolicy(lost.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	if err := a.takeRestore(hosttest.SignRestore(deployment, addReason)); !errors.Is(err, ErrStartOver) {
		t.Fatal(err)
	}
	d := hosttest.GrantAfterRestore(deployment) // which brokers that know revision 1 alone would grant
	if err := a.takePolicy(deployment.Chain.Proofs()[0]); err != nil {
		t.Fatal(err)
	}
	if err := a.takeDossier(d); err != nil {
		t.Fatal(err)
	}
	a.runLoop()
	a.wantOpens(d.Stem(), false)
	if ref := a.Snapshot().Chain.Ref(); ref.Revision != 2 {
		t.Errorf("policy revision %d", ref.Revision)
	}
}

// Granting stops until a broker shows the restore again.
func TestTruncatedRestoreFileStopsGrantingUntilBrokerResendsIt(t *testing.T) {
	deployment := brokertest.New(t, hosttest.AddRoles)
	m := hosttest.NewMachine(t, deployment)
	a := openLedger(m)
	proof := hosttest.SignRestore(deployment, nil)
	if err := a.takeRestore(proof); !errors.Is(err, ErrStartOver) {
		t.Fatal(err)
	}
	_ = a.Close()
	m.WriteAgentFile(hosttest.Encode(t, proof)[:40], storage.EpochFile)
	for range 2 { // and a restart does not help
		a = openLedger(m)
		d := hosttest.GrantAfterRestore(deployment)
		if err := a.takeDossier(d); err != nil {
			t.Fatal(err)
		}
		if err := a.Snapshot().MayOpen(a.dossiers[d.Stem()].grant.Grant); err == nil ||
			!strings.Contains(err.Error(), "is damaged") {
			t.Fatalf("it may open: %v", err)
		}
		_ = a.Close()
	}
	a = openLedger(m)
	if err := a.takeRestore(proof); !errors.Is(err, ErrStartOver) {
		t.Fatal(err)
	}
	m.Clock.Pass(3 * time.Second)
	if s := a.Snapshot(); s.Stopped != nil || s.Host.Restored == 0 {
		t.Errorf("shown again: %v", s.Stopped)
	}
}
