package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// draftRemoval returns the removal of the machine that has a name now.
func (dep *deployment) draftRemoval(operator statement.Person, name statement.HostName) statement.Removal {
	host, _ := dep.state.Host(name)
	identity := host.Identity
	if identity == "" {
		identity = publicKeyOf(string(name) + " identity")
	}
	return statement.Removal{Head: dep.head(statement.KindRemoval, operator), Name: name, Identity: identity,
		Why: "INC-50 its disk was stolen"}
}

func (dep *deployment) signRemoval(operator statement.Person, name statement.HostName) statement.Proof {
	dep.t.Helper()
	return dep.sign(dep.draftRemoval(operator, name), key(string(operator)))
}

func (dep *deployment) signHostKeys(name statement.HostName, to string) statement.Proof {
	dep.t.Helper()
	return dep.signReport(name, statement.Report{What: statement.HostKeysChanged, Service: "pim-hostd",
		HostKeys: []statement.Key{publicKeyOf(to)}})
}

func TestInvalidOrUnauthorizedHostRemovalIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		make     func(dep *deployment) statement.Proof
		kind     broker.Kind
		says     string
		recorded bool
	}{
		"by a person who is no operator": {func(dep *deployment) statement.Proof {
			return dep.signRemoval("alice", "db1")
		}, broker.Denied, "not an operator", true},
		"by a steward who is no operator": {func(dep *deployment) statement.Proof {
			dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Operators = []statement.Person{"frank"} }))
			return dep.signRemoval("dave", "db1")
		}, broker.Denied, "not an operator", true},
		"in another person's name": {func(dep *deployment) statement.Proof {
			return dep.sign(dep.draftRemoval("dave", "db1"), key("mallory"))
		}, broker.Denied, "does not belong to them", false},
		"of a host that is none": {func(dep *deployment) statement.Proof { return dep.signRemoval("dave", "db9") },
			broker.Missing, "host db9 is not enrolled", true},
		"of another machine": {func(dep *deployment) statement.Proof {
			r := dep.draftRemoval("dave", "db1")
			r.Identity = publicKeyOf("db2 identity")
			return dep.sign(r, key("dave"))
		}, broker.Conflict, "is not the one that the removal names", true},
		"that is stale": {func(dep *deployment) statement.Proof {
			p := dep.signRemoval("dave", "db1")
			dep.now += 61
			return p
		}, broker.Expired, "too old", false},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newFourBrokers(t)
			p := c.make(dep)
			before := dep.state.Index()
			if refusal := dep.refuse(c.kind, p); !strings.Contains(refusal.Msg, c.says) ||
				dep.state.Index() > before != c.recorded {
				t.Errorf("%q, recorded: %v", refusal.Msg, dep.state.Index() > before)
			}
			if len(dep.state.Hosts()) != 3 {
				t.Errorf("%d hosts", len(dep.state.Hosts()))
			}
		})
	}
}

func TestHostCanBeRemovedUnderExpiredPolicy(t *testing.T) {
	dep := newFourBrokers(t)
	dep.now = dep.chain.Current().Expires.Add(1)
	dep.accept(dep.signRemoval("dave", "db1"))
}

// Only the name of a removed host is free again, whatever is on its disk.
func TestThreat_RemovedHostsTokenAndIdentityKeyCannotBeReused(t *testing.T) {
	dep := newFourBrokers(t)
	token := dep.signToken("db3", "db", "dave")
	enrolled := dep.signEnrolmentWith("db3", "db3", token)
	dep.accept(enrolled)
	first := dep.signRemoval("dave", "db3")
	out := dep.accept(first)
	if again := dep.accept(first); again != out {
		t.Errorf("again %+v, first %+v", again, out)
	}
	if _, is := dep.state.Host("db3"); is {
		t.Error("it is a host still")
	}
	if _, is := dep.state.HostOf(publicKeyOf("db3 identity")); is {
		t.Error("its identity is a host's still")
	}
	dep.refuse(broker.Missing, dep.signRequest("alice", "db-admin", "db3"))

	before := dep.state.Index()
	dep.refuse(broker.Denied, enrolled)
	h := dep.head(statement.KindReport, "")
	h.Host = "db3"
	report := dep.sign(statement.Report{Head: h, Sequence: 1, What: statement.SessionRefused, Service: "sudo",
		At: dep.now}, key("db3 identity"))
	if refusal := dep.refuse(broker.Denied, report); !strings.Contains(refusal.Msg, "until dave removed it") ||
		!strings.Contains(refusal.Hint, "host add db3") {
		t.Errorf("%+v", refusal)
	}
	// a new token, and the old identity
	dep.refuse(broker.Denied, dep.signEnrolmentWith("db3", "db3", dep.signToken("db3", "db", "dave")))
	if dep.state.Index() != before {
		t.Error("the report of a removed host is in the record")
	}
	if refusal := dep.refuse(broker.Conflict,
		dep.signEnrolmentWith("db3", "another identity", token)); !strings.Contains(refusal.Msg,
		"has already been used by host db3") {
		t.Errorf("%+v", refusal)
	}

	dep.accept(dep.signEnrolmentWith("db3", "db3 anew", dep.signToken("db3", "db", "dave")))
	if now, is := dep.state.HostOf(publicKeyOf("db3 anew identity")); !is || now.Name != "db3" {
		t.Errorf("anew: %+v", now)
	}
	if _, is := dep.state.HostOf(publicKeyOf("db3 identity")); is {
		t.Error("the removed machine passes for the one that has its name now")
	}
	dep.refuse(broker.Denied, report)
	old := dep.draftRemoval("dave", "db3")
	old.Identity = publicKeyOf("db3 identity")
	dep.refuse(broker.Conflict, dep.sign(old, key("dave")))
}

// Until then its token or an earlier grant could still open something.
func TestRemovedHostIsForgottenOnceItsTokenAndGrantsExpire(t *testing.T) {
	dep := newFourBrokers(t)
	dep.accept(dep.signRemoval("dave", "db1"))
	former, held := dep.state.RemovedHost(publicKeyOf("db1 identity"))
	if !held || former.Name != "db1" || former.Until != dep.now.Add(removedHostKept) ||
		len(slices.Collect(dep.state.RemovedHosts())) != 1 {
		t.Fatalf("%+v", former)
	}
	for _, step := range []struct {
		after statement.Seconds
		held  bool
	}{{removedHostKept, true}, {1, false}} {
		dep.now = dep.now.Add(step.after)
		dep.accept(dep.signRefusalReport("db2", dep.sequence("db2")+1))
		restored := dep.fromSnapshot()
		for _, s := range []*State{dep.state, restored} {
			if _, held := s.RemovedHost(publicKeyOf("db1 identity")); held != step.held || len(s.tokens) != 2+
				len(s.removedHosts) {
				t.Errorf("after %d: held %v, %d tokens", step.after, held, len(s.tokens))
			}
		}
		if restored.Digest() != dep.state.Digest() {
			t.Error("the state from a snapshot differs")
		}
	}
}

func (dep *deployment) sequence(name statement.HostName) uint64 {
	host, _ := dep.state.Host(name)
	return host.Sequence
}

func TestReportedHostKeysReplaceEarlierOnes(t *testing.T) {
	dep := newFourBrokers(t)
	p := dep.signHostKeys("db1", "db1 host key again")
	dep.accept(p)
	dep.accept(dep.signRefusalReport("db1", 2))
	h, _ := dep.state.Host("db1")
	if diff := cmp.Diff([]statement.Key{publicKeyOf("db1 host key again")}, h.HostKeys); diff != "" ||
		h.Rekeyed == nil || h.Rekeyed.Hash() != p.Hash() {
		t.Errorf("%s, %v", diff, h.Rekeyed)
	}
	restored := dep.fromSnapshot()
	if again, _ := restored.Host("db1"); !cmp.Equal(again.HostKeys, h.HostKeys) ||
		restored.Digest() != dep.state.Digest() {
		t.Errorf("a snapshot says %v", again.HostKeys)
	}
}

// Hosts and people check a removal later by the policy revision that its operator used.
func TestHostRemovalStaysValidAfterItsOperatorLeaves(t *testing.T) {
	dep := newFourBrokers(t)
	p := dep.signRemoval("dave", "db1")
	byAlice := dep.signRemoval("alice", "db1")
	forged := dep.sign(dep.draftRemoval("dave", "db1"), key("alice"))
	dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Operators = []statement.Person{"alice"} }))
	if r, err := broker.CheckRemoval(dep.chain, p); err != nil || r.Name != "db1" {
		t.Errorf("%v", err)
	}
	for name, bad := range map[string]statement.Proof{"of who was no operator then": byAlice,
		"signed by another": forged, "a token": dep.signToken("db1", "db", "alice")} {
		if _, err := broker.CheckRemoval(dep.chain, bad); err == nil {
			t.Errorf("%s: taken", name)
		}
	}
	if _, err := broker.CheckRemoval(dep.chain.Until(1),
		dep.signRemoval("alice", "db1")); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("a judge that is behind: %v", err)
	}
}

// The agent makes another enrolment if it died before it had the answer.
func TestRetriedEnrolmentReturnsOriginalResult(t *testing.T) {
	dep := newFourBrokers(t)
	token := dep.signToken("db3", "db", "dave")
	first := dep.accept(dep.signEnrolmentWith("db3", "db3", token))
	dep.now += 100
	before := dep.state.Index()
	if again := dep.accept(dep.signEnrolmentWith("db3", "db3", token)); again != first || dep.state.Index() != before {
		t.Errorf("%+v", again)
	}
	dep.refuse(broker.Conflict, dep.signEnrolmentWith("db3", "another machine", token))
}
