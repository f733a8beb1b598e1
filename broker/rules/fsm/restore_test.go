package fsm

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// draftRestore returns an operator's unsigned restore of the audit log at its current size.
func (dep *deployment) draftRestore(person statement.Person) statement.Restore {
	h := dep.head(statement.KindRestore, person)
	h.NotAfter = h.Created.Add(statement.Day)
	return statement.Restore{Head: h, Epoch: dep.state.Epoch().Number + 1, Size: dep.state.Index(),
		Root: statement.HashOf([]byte("root")), Why: "all disks burnt"}
}

func (dep *deployment) signRestore(person statement.Person, bend func(*statement.Restore)) statement.Proof {
	dep.t.Helper()
	r := dep.draftRestore(person)
	if bend != nil {
		bend(&r)
	}
	return dep.sign(r, key(string(person)))
}

// backup returns a copy of the deployment, as if restored from a backup taken now.
func (dep *deployment) backup() *deployment {
	dep.t.Helper()
	again := &deployment{t: dep.t, state: NewState(), now: dep.now, nonces: dep.nonces + 1<<20,
		events: slices.Clone(dep.events)}
	for _, e := range dep.events {
		Evolve(again.state, e)
	}
	again.chain = again.state.Chain()
	return again
}

func TestARestoreEndsAllRequestsAndGrants(t *testing.T) {
	dep := newDeployment(t)
	live := dep.openGrant()
	waiting := dep.draftRequest("alice", "web-deploy", "web1")
	waiting.At = dep.now + 3600
	later := dep.sign(waiting, key("alice"))
	dep.accept(later)
	pending := dep.signRequest("alice", "root", "db1")
	dep.accept(pending)
	returned := dep.signRequest("erin", "web-deploy", "web1")
	dep.accept(returned)
	dep.accept(dep.signEnd("erin", statement.Return, returned))
	dep.now += 30
	d, err := dep.file(dep.signRestore("dave", nil))
	if err != nil {
		t.Fatal(err)
	}
	if got := kinds(d.Events); got[0] != "EpochBegun" || len(got) != 4 {
		t.Fatalf("events %v", got)
	}
	for what, want := range map[string]struct {
		proof statement.Proof
		is    string
	}{
		"a live grant":      {live, "revoked"},
		"a scheduled grant": {later, "revoked"},
		"a pending request": {pending, "expired"},
		"a returned grant":  {returned, "returned"},
	} {
		r := dep.requestOf(want.proof)
		is := string(r.StateAt(dep.now))
		if r.Grant != nil {
			is = string(r.Grant.Phase(dep.now))
		}
		if is != want.is {
			t.Errorf("%s is %s, want %s", what, is, want.is)
		}
	}
	if e := dep.state.Epoch(); e.Number != 1 || e.Begun != dep.now || e.Person != "dave" ||
		e.Index != d.Events[0].Head().Index || dep.state.Rules() != event.Rules {
		t.Errorf("epoch %+v under rules %d", e, dep.state.Rules())
	}
	dep.accept(dep.signEnd("erin", statement.Return, func() statement.Proof { // and life goes on
		dep.now++
		asked := dep.signRequest("erin", "web-deploy", "web1")
		dep.accept(asked)
		return asked
	}()))
}

func TestInvalidOrUnauthorizedRestoreIsRefused(t *testing.T) {
	dep := newFourBrokers(t)
	dep.openGrant()
	for why, try := range map[string]struct {
		kind broker.Kind
		by   statement.Person
		bend func(*statement.Restore)
		late statement.Seconds // after the signature
	}{
		"by mallory":                   {broker.Denied, "mallory", nil, 0},
		"by an auditor":                {broker.Denied, "frank", nil, 0},
		"in dave's name, by bob's key": {broker.Denied, "bob", func(r *statement.Restore) { r.Person = "dave" }, 0},
		"of another deployment": {broker.Denied, "dave", func(r *statement.Restore) {
			r.Deployment = statement.HashOf([]byte("other"))
		}, 0},
		"of a shorter log": {broker.Conflict, "dave", func(r *statement.Restore) { r.Size-- }, 0},
		"of a longer log":  {broker.Conflict, "dave", func(r *statement.Restore) { r.Size++ }, 0},
		"signed in the future": {broker.Denied, "dave", func(r *statement.Restore) {
			r.Created = r.Created + 61
			r.NotAfter = r.NotAfter + 61
		}, 0},
		"used a day later": {broker.Expired, "dave", nil, statement.Day + 1},
		"of a policy nobody here knows": {broker.Unavailable, "dave", func(r *statement.Restore) {
			r.Policy.Revision += 5
		}, 0},
		"of another policy of that name": {broker.Denied, "dave", func(r *statement.Restore) {
			r.Policy.Hash = statement.HashOf([]byte("other"))
		}, 0},
	} {
		r := dep.draftRestore(try.by)
		if try.bend != nil {
			try.bend(&r)
		}
		proof := dep.sign(r, key(string(try.by)))
		c, err := CommandFor(proof, dep.now.Add(try.late))
		if err != nil {
			t.Fatal(err)
		}
		d, err := Decide(dep.state, c.WithRulesOf(dep.state))
		if broker.KindOf(err) != try.kind || len(d.Events) > 0 {
			t.Errorf("%s: %v (%s), %d events, want %s", why, err, broker.KindOf(err), len(d.Events), try.kind)
		}
	}
	good := dep.command(dep.signRestore("dave", nil))
	for _, rules := range []int{1, event.Rules - 1} {
		bent := good
		bent.Rules = rules
		if d, err := Decide(dep.state, bent); err == nil || len(d.Events) > 0 {
			t.Errorf("under rules %d: %d events", rules, len(d.Events))
		}
	}
	for _, kind := range []CommandKind{FileRequest, EndAccess, ChangeCluster, RaiseRules} {
		bent := good
		bent.Kind = kind
		if d, err := Decide(dep.state, bent.WithRulesOf(dep.state)); broker.KindOf(err) != broker.Invalid ||
			len(d.Events) > 0 {
			t.Errorf("as a %s command: %v, %d events", kind, err, len(d.Events))
		}
	}
}

// The signed statement stays in files, where others can find it.
func TestSignedRestoreCannotBeReplayed(t *testing.T) {
	dep := newDeployment(t)
	restored := dep.signRestore("dave", nil)
	first := dep.accept(restored)
	dep.now += 10
	before := dep.state.Index()
	if again := dep.accept(restored); again != first || dep.state.Index() != before {
		t.Errorf("%+v again became %+v, %d events", first, again, dep.state.Index()-before)
	}
	dep.accept(dep.signRequest("alice", "db-admin", "db1"))
	dep.now = dep.now.Add(Retention + 120)
	dep.accept(dep.signRequest("erin", "db-admin", "db1")) // and the first outcome is forgotten
	if _, err := dep.file(restored); broker.KindOf(err) != broker.Conflict {
		t.Errorf("much later: %v", err)
	}
	if _, err := dep.file(dep.signRestore("dave", func(r *statement.Restore) {
		r.Epoch = 1
	})); broker.KindOf(err) != broker.Conflict {
		t.Errorf("another of the same epoch: %v", err)
	}
	// hosts may have heard of epochs that the backup has not
	dep.accept(dep.signRestore("dave", func(r *statement.Restore) { r.Epoch = 7 }))
	if dep.state.Epoch().Number != 7 {
		t.Errorf("epoch %d", dep.state.Epoch().Number)
	}
}

// A compromised or broken leader had stamped a year ahead, which locked everybody out.
func TestARestoreSetsTimeToTheOperatorsClock(t *testing.T) {
	dep := newDeployment(t)
	right := dep.now
	dep.now += 365 * statement.Time(statement.Day)
	dep.accept(dep.signRefusalReport("db1", 1))
	ahead := dep.state.Now()
	dep.now = right + 120
	dep.refuse(broker.Expired, dep.signRequest("alice", "db-admin", "db1"))
	dep.accept(dep.signRestore("dave", nil))
	if dep.state.Now() != dep.now || ahead < dep.now+1000 {
		t.Errorf("it is %s, the operator said %s", dep.state.Now(), dep.now)
	}
	dep.now += 3
	dep.openGrant()
}

// alice's grant was revoked after the backup was made. The statements that proved it still exist, but the revocation is
// lost.
func TestMessagesSignedBeforeRestoreCannotBeReplayed(t *testing.T) {
	dep := newDeployment(t)
	asked := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(asked)
	backup := dep.backup()
	yes := dep.signApproval("bob", asked)
	dep.accept(yes)
	dossier := dep.requestOf(asked).Dossier
	dep.accept(dep.signEnd("carol", statement.Revoke, asked))
	host := broker.Host{Name: "db1", Labels: map[string]string{"tier": "db"}}
	if _, err := checkOnHost(dep.chain, dossier, host, dep.now); err != nil {
		t.Fatalf("a host that does not know the revocation: %v", err)
	}

	backup.now = dep.now + 20
	backup.accept(backup.signRestore("dave", nil))
	begun := backup.now
	host.Restored = backup.state.Epoch().Begun
	for at := begun; at < begun+1800; at += 300 {
		if _, err := checkOnHost(backup.chain, dossier, host, at); broker.KindOf(err) != broker.Denied ||
			!strings.Contains(err.Error(), "before the cluster was restored") {
			t.Errorf("at %s: %v", at, err)
		}
	}
	backup.now += 5
	if _, err := backup.file(yes); err == nil {
		t.Error("bob's old yes was taken again")
	}
	before := backup.state.Index()
	backup.accept(asked) // its first answer, and nothing new
	if r := backup.requestOf(asked); r.State != broker.StateExpired || backup.state.Index() != before {
		t.Errorf("alice's old request is %s", r.State)
	}
	fresh := dep.draftRequest("alice", "db-admin", "db1") // signed before, never filed: kept back
	fresh.Created = begun - 1
	fresh.Nonce = strings.Repeat("7", 32)
	backup.refuse(broker.Denied, dep.sign(fresh, key("alice")))
	again := backup.signRequest("alice", "db-admin", "db1")
	backup.accept(again)
	backup.accept(backup.signApproval("bob", again))
	if g, err := checkOnHost(backup.chain, backup.requestOf(again).Dossier, host, backup.now); err != nil ||
		g.Asked <= begun {
		t.Errorf("what is asked afterwards: %v", err)
	}
}

// Disks that operators added or removed in the old cluster stay out.
func TestRestoreResetsClusterMembersToBrokersInPolicy(t *testing.T) {
	dep := newFourBrokers(t)
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("b2"), false))
	dep.accept(dep.signBrokerRemoved("dave", "b1", ""))
	dep.accept(dep.signBrokerAdded("dave", "b1", disk("b1 again"), true))
	dep.accept(dep.signRestore("dave", nil))
	dep.wantMemberships(map[string]Membership{
		"b1": Listed, "b2": Listed, "b3": Listed, "b1/b1 again": Removed, "b2/b2": Removed,
	})
	dep.now += 2
	for name, again := range map[statement.BrokerName]statement.Disk{"b1": disk("b1 again"), "b2": disk("b2"),
		"b3": disk("b3")} {
		dep.refuse(broker.Conflict, dep.signBrokerAdded("dave", name, again, false))
	}
	dep.accept(dep.signBrokerRemoved("dave", "b3", ""))
	dep.accept(dep.signBrokerAdded("dave", "b3", disk("b3"), false))
	dep.accept(dep.signRevision(listBrokers(t, "b1", "b2", "b3", "b4", "b5")))
	dep.accept(dep.signBrokerAdded("dave", "b5", disk("b5"), false)) // listed after the restore: no founder of it
	dep.wantMemberships(map[string]Membership{"b3": Removed, "b3/b3": Voter, "b4": Listed, "b5/b5": Voter})
}

func TestRestoresAreOrderedByTheirNumberAndThenBySigningTime(t *testing.T) {
	at := func(epoch uint64, created statement.Time) statement.Restore {
		return statement.Restore{Epoch: epoch, Head: statement.Head{Created: created}}
	}
	for why, try := range map[string]struct {
		newer, older statement.Restore
		follows      bool
	}{
		"a higher epoch":                   {at(2, 100), at(1, 100), true},
		"a higher epoch, signed earlier":   {at(2, 50), at(1, 100), true},
		"the same again":                   {at(1, 100), at(1, 100), false},
		"an old one shown again":           {at(1, 100), at(2, 90), false},
		"two operators numbered alike":     {at(1, 101), at(1, 100), true},
		"and the first of the two again":   {at(1, 100), at(1, 101), false},
		"the first that was ever heard of": {at(1, 100), statement.Restore{}, true},
	} {
		if broker.RestoreFollows(try.newer, try.older) != try.follows {
			t.Errorf("%s: %v", why, !try.follows)
		}
	}
}

func TestRestoreMustBeSignedByACurrentOperator(t *testing.T) {
	dep := newDeployment(t)
	if r, err := broker.CheckRestore(dep.chain, dep.signRestore("dave", nil)); err != nil ||
		r.RestoredHead().Size != dep.state.Index() {
		t.Errorf("%+v, %v", r, err)
	}
	gone := dep.signRestore("dave", nil)
	dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} }))
	for why, proof := range map[string]statement.Proof{
		"an operator no longer": gone, "mallory": dep.signRestore("mallory", nil),
		"another kind": dep.signRequest("alice", "db-admin", "db1"),
	} {
		if r, err := broker.CheckRestore(dep.chain, proof); err == nil {
			t.Errorf("%s: %+v", why, r)
		}
	}
}
