package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestRemovedBrokerCannotRejoinCluster(t *testing.T) {
	dep := newFourBrokers(t)
	dep.wantMemberships(map[string]Membership{"b1": Listed, "b2": Listed, "b2/x": Listed, "b9/x": Unlisted})
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), true))
	dep.wantMemberships(map[string]Membership{"b2/x": Watching, "b2/y": OtherDisk, "b2": OtherDisk})
	d, err := dep.file(dep.signBrokerAdded("dave", "b2", disk("x"), false))
	if err != nil {
		t.Fatal(err)
	}
	wantKinds(t, d.Events, "BrokerAdded")
	dep.wantMemberships(map[string]Membership{"b2/x": Voter})
	dep.accept(dep.signBrokerRemoved("dave", "b1", ""))
	dep.wantMemberships(map[string]Membership{"b1": Removed, "b1/x": Listed})
	if r, removed := dep.state.RemovedDisk("b1", ""); !removed || r.By != "dave" || r.At != dep.now ||
		r.Index != dep.state.Index()-1 {
		t.Errorf("removal %+v", r)
	}
	dep.accept(dep.signBrokerAdded("dave", "b1", disk("b1 again"), false))
	dep.accept(dep.signBrokerRemoved("dave", "b2", disk("x")))
	dep.wantMemberships(map[string]Membership{"b1": Removed, "b1/b1 again": Voter, "b2/x": Removed, "b2/y": Listed})
	if m := dep.state.Members(); len(m) != 1 || m[0].Name != "b1" || m[0].Disk != disk("b1 again") ||
		m[0].By != "dave" {
		t.Errorf("members %+v", m)
	}
}

// For example: a removed or wiped broker returns, a former operator signs, a disk was used before.
func TestUnauthorizedOrConflictingClusterChangesAreRefused(t *testing.T) {
	cases := map[string]struct {
		kind broker.Kind
		make func(dep *deployment) statement.Proof
		hint string
	}{
		"an approver": {broker.Denied, func(dep *deployment) statement.Proof {
			return dep.signBrokerAdded("bob", "b2", disk("x"), false)
		}, "operator"},
		"a removal by an unrelated person": {broker.Denied, func(dep *deployment) statement.Proof {
			return dep.signBrokerRemoved("mallory", "b1", "")
		}, "operator"},
		"an auditor who raises the rules": {broker.Denied, func(dep *deployment) statement.Proof {
			return dep.signRulesRaise("frank", event.Rules+1)
		}, "operator"},
		"an operator who is not one any more": {broker.Denied, func(dep *deployment) statement.Proof {
			p := dep.signBrokerAdded("dave", "b2", disk("x"), false)
			dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Operators = []statement.Person{"gwen"} }))
			return p
		}, "operator"},
		"an add of a broker nobody listed": {broker.Missing, func(dep *deployment) statement.Proof {
			return dep.signBrokerAdded("dave", "b9", disk("x"), false)
		}, "policy propose"},
		"an add of a broker dropped since": {broker.Missing, func(dep *deployment) statement.Proof {
			dep.accept(dep.signRevision(listBrokers(dep.t, "b1", "b2")))
			return dep.signBrokerAdded("dave", "b3", disk("x"), false)
		}, "policy propose"},
		"a second disk for a founding broker": {broker.Conflict, func(dep *deployment) statement.Proof {
			return dep.signBrokerAdded("dave", "b1", disk("x"), false)
		}, "cluster remove b1"},
		"a second disk for a member": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
			return dep.signBrokerAdded("dave", "b2", disk("y"), false)
		}, "cluster remove b2"},
		"one disk under two names": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
			return dep.signBrokerAdded("dave", "b3", disk("x"), false)
		}, "join"},
		"a disk that was removed": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
			dep.accept(dep.signBrokerRemoved("dave", "b2", disk("x")))
			return dep.signBrokerAdded("dave", "b2", disk("x"), false)
		}, "join"},
		"a disk that was removed, under another name": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
			dep.accept(dep.signBrokerRemoved("dave", "b2", disk("x")))
			return dep.signBrokerAdded("dave", "b3", disk("x"), true)
		}, "join"},
		"a vote taken without removal": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
			return dep.signBrokerAdded("dave", "b2", disk("x"), true)
		}, "cluster remove b2"},
		"a removal of the last vote": {broker.Conflict, func(dep *deployment) statement.Proof {
			return dep.signBrokerRemoved("dave", "b1", "")
		}, "add"},
		"a removal that leaves a watcher": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), true))
			return dep.signBrokerRemoved("dave", "b1", "")
		}, "add"},
		"a removal of no member": {broker.Missing, func(dep *deployment) statement.Proof {
			return dep.signBrokerRemoved("dave", "b2", "")
		}, "status"},
		"a removal of nobody's disk": {broker.Missing, func(dep *deployment) statement.Proof {
			return dep.signBrokerRemoved("dave", "b2", disk("x"))
		}, "status"},
		"a removal of a disk it has not": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
			return dep.signBrokerRemoved("dave", "b2", disk("y"))
		}, "status"},
		"a removal by the name it was founded with": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
			return dep.signBrokerRemoved("dave", "b2", "")
		}, "status"},
		"a second removal": {broker.Conflict, func(dep *deployment) statement.Proof {
			dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
			dep.accept(dep.signBrokerRemoved("dave", "b1", ""))
			return dep.signBrokerRemoved("dave", "b1", "")
		}, "status"},
		"rules that are in force": {broker.Conflict, func(dep *deployment) statement.Proof {
			return dep.signRulesRaise("dave", event.Rules)
		}, "status"},
		"rules far ahead": {broker.Invalid, func(dep *deployment) statement.Proof {
			return dep.signRulesRaise("dave", event.Rules+2)
		}, fmt.Sprintf("rules %d", event.Rules+1)},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newFourBrokers(t)
			p := c.make(dep)
			before := dep.state.cluster
			refusal := dep.refuse(c.kind, p)
			if !strings.Contains(refusal.Hint, c.hint) {
				t.Errorf("hint %q, want %q in it", refusal.Hint, c.hint)
			}
			wantKinds(t, dep.events[len(dep.events)-1:], "StatementRefused")
			if digestOf(dep.state.cluster) != digestOf(before) {
				t.Errorf("the cluster changed: %+v", dep.state.cluster)
			}
		})
	}
}

// A compromised leader gains nothing when it replays or withholds cluster statements.
func TestReplayedClusterChangeHasNoEffect(t *testing.T) {
	dep := newFourBrokers(t)
	added := dep.signBrokerAdded("dave", "b2", disk("x"), false)
	first := dep.accept(added)
	removed := dep.signBrokerRemoved("dave", "b2", disk("x"))
	dep.accept(removed)
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("y"), false))
	for name, p := range map[string]statement.Proof{"the add": added, "the removal": removed} {
		d, err := dep.file(p)
		if err != nil || len(d.Events) != 0 {
			t.Errorf("%s again: %v, %v", name, kinds(d.Events), err)
		}
	}
	if again, _ := dep.file(added); again.Outcome != first {
		t.Errorf("outcome %v, first %v", again.Outcome, first)
	}
	withheld := dep.signBrokerRemoved("dave", "b2", disk("x")) // kept back while b2 came with another disk
	dep.refuse(broker.Conflict, withheld)
	dep.now += 61
	for _, p := range []statement.Proof{dep.sign(statement.Cluster{Head: dep.staleHead(), Action: statement.RemoveBroker,
		Broker: "b2", Disk: disk("y")}, key("dave"))} {
		if d, err := dep.file(p); broker.KindOf(err) != broker.Expired || len(d.Events) != 0 {
			t.Errorf("a stale one: %v %v", kinds(d.Events), err)
		}
	}
	dep.wantMemberships(map[string]Membership{"b2/y": Voter, "b2/x": Removed})
}

// staleHead returns the head of a cluster message that dave created more than a minute ago.
func (dep *deployment) staleHead() statement.Head {
	h := dep.head(statement.KindCluster, "dave")
	h.Created = dep.now.Add(-61)
	h.NotAfter = dep.now.Add(300)
	return h
}

func TestAddingAMemberAgainChangesNothing(t *testing.T) {
	dep := newFourBrokers(t)
	first := dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
	d, err := dep.file(dep.signBrokerAdded("dave", "b2", disk("x"), false))
	if err != nil || len(d.Events) != 0 || d.Outcome != first {
		t.Errorf("%v %v %v", kinds(d.Events), d.Outcome, err)
	}
}

// An expired or forked policy stops granting. A cluster that needs another broker to adopt the next policy can still
// get one.
func TestTheClusterCanChangeUnderAnExpiredOrForkedPolicy(t *testing.T) {
	dep := newFourBrokers(t)
	dep.signFork()
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
	dep.now = startTime.Add(91 * statement.Day)
	dep.refuse(broker.Denied, dep.signRequest("alice", "web-deploy", "web1"))
	dep.accept(dep.signBrokerAdded("dave", "b3", disk("y"), true))
	dep.accept(dep.signBrokerRemoved("dave", "b2", disk("x")))
}

func TestBrokerRemovedFromPolicyStaysOutOfClusterEvenIfListedAgain(t *testing.T) {
	dep := newFourBrokers(t)
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
	dep.accept(dep.signBrokerAdded("dave", "b3", disk("y"), true))
	dep.accept(dep.signRevision(listBrokers(t, "b2", "b4")))
	dep.wantMemberships(map[string]Membership{"b1": Removed, "b3/y": Removed, "b2/x": Voter, "b4": Listed})
	dep.accept(dep.signRevision(listBrokers(t, "b1", "b2", "b3", "b4")))
	dep.wantMemberships(map[string]Membership{"b1": Removed, "b1/z": Listed, "b3/y": Removed, "b3/z": Listed,
		"b2/x": Voter, "b4": Listed})
	if r, _ := dep.state.RemovedDisk("b3", disk("y")); r.By != "" || r.Index == 0 {
		t.Errorf("removal %+v", r)
	}
	before := dep.state.Index()
	if err := dep.refuse(broker.Denied, dep.signRevision(listBrokers(t, "b1", "b3", "b4"))); !strings.Contains(err.Msg,
		"[b2]") || dep.state.Index() != before {
		t.Errorf("a policy without a voter: %v", err)
	}
}

// The state knows the founding brokers even when the policy lists more brokers at once.
func TestFirstEventDeterminesInitialClusterMembers(t *testing.T) {
	for name, c := range map[string]struct {
		founding uint64
		listed   [][]statement.BrokerName // by the revisions after the first
		added    statement.BrokerName
		founded  statement.BrokerName
	}{
		"founded on one revision, listed at once": {1, [][]statement.BrokerName{{"b1", "b2"}}, "b2", "b1"},
		"founded on two revisions": {2, [][]statement.BrokerName{{"b1", "b2"}, {"b1", "b2", "b3"}},
			"b3", "b2"},
		"founded on a revision that dropped one": {2, [][]statement.BrokerName{{"b2", "b3"}, {"b1", "b2", "b3"}},
			"b1", "b2"},
		"founded on a revision that listed it anew": {3,
			[][]statement.BrokerName{{"b2"}, {"b1", "b2"}, {"b1", "b2", "b4"}}, "b4", "b1"},
	} {
		t.Run(name, func(t *testing.T) {
			dep := &deployment{t: t, state: NewState(), now: startTime}
			first := dep.command(signPolicy(t, labPolicy(), "dave"))
			first.Founding = c.founding
			if _, err := dep.apply(first); err != nil {
				t.Fatal(err)
			}
			for _, names := range c.listed {
				dep.accept(dep.signRevision(listBrokers(t, names...)))
			}
			dep.refuse(broker.Conflict, dep.signBrokerAdded("dave", c.founded, disk("x"), false))
			dep.accept(dep.signBrokerAdded("dave", c.added, disk("x"), false))
			if err := replayGivesSameDigest(&randomWalk{deployment: dep, replayed: NewState()}); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestSnapshotWithInvalidClusterStateIsRefused(t *testing.T) {
	dep := newFourBrokers(t)
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("x"), false))
	dep.accept(dep.signBrokerAdded("dave", "b3", disk("y"), false))
	dep.accept(dep.signBrokerRemoved("dave", "b2", disk("x")))
	dep.accept(dep.signBrokerRemoved("dave", "b1", ""))
	dep.accept(dep.signBrokerAdded("dave", "b2", disk("z"), false))
	data, err := EncodeState(dep.state)
	if err != nil {
		t.Fatal(err)
	}
	restored, err := DecodeState(data)
	if err != nil || restored.Digest() != dep.state.Digest() || !slices.Equal(restored.Members(), dep.state.Members()) {
		t.Fatalf("the state from a snapshot differs: %v", err)
	}
	names := string(data[bytes.Index(data, []byte(`"members":[`)):])
	second := names[strings.Index(names, `},{`)+2 : strings.Index(names, `]`)]
	inForce := fmt.Sprintf(`"rules":%d`, event.Rules)
	cases := map[string][2]string{
		"rules of a later build":    {inForce, `"rules":99`},
		"rules that nothing began":  {inForce, `"rules":3`},
		"members without the rules": {inForce + `,`, ``},
		"members out of order": {names[:strings.Index(names, `]`)], `"members":[` + second + `,` +
			names[len(`"members":[`):strings.Index(names, `},{`)+1]},
		"a member twice":    {second, second + `,` + second},
		"an odd disk":       {string(disk("z")), "../../../../../../../../../etc/abc"},
		"an unknown member": {`"cluster":{`, `"cluster":{"x":1,`},
	}
	for name, c := range cases {
		touched := bytes.Replace(data, []byte(c[0]), []byte(c[1]), 1)
		if bytes.Equal(touched, data) {
			t.Errorf("%s: nothing to touch", name)
		}
		if _, err := DecodeState(touched); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, err := DecodeState(bytes.Replace(data, []byte(inForce), []byte(`"rules":99`), 1)); !MustStop(err) {
		t.Errorf("rules of a later build do not stop the broker: %v", err)
	}
	plain, err := EncodeState(newDeployment(t).state)
	if err != nil {
		t.Fatal(err)
	}
	for _, odd := range []string{`,"cluster":{}}`, `,"cluster":{"members":[]}}`, `,"cluster":{"removed":[]}}`,
		`,"cluster":null}`} {
		if _, err := DecodeState(append(bytes.Clone(plain[:len(plain)-1]), odd...)); err == nil {
			t.Errorf("%s: accepted", odd)
		}
	}
}
