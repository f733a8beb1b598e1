package inprocess

import (
	"crypto/ed25519"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// An old token still verifies, also one that was stolen or whose operator has left. A broker that shows a host enrolled
// with it, after it showed none for a while, does not change where anybody's ssh goes.
func TestThreat_HostileBrokerCannotReplaceAHost(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	once := clitest.NewKey(t)
	thief := clitest.NewKey(t)
	head := o.head("dave", statement.KindHostToken)
	head.NotAfter = head.Created - 7200 + 300
	head.Created = head.Created - 7200
	token := o.sign(statement.HostToken{Head: head, Name: "db1", Labels: map[string]string{"tier": "db"},
		Addresses: []string{"db1"},
		Key:       o.public(once), Expires: head.Created.Add(3600)}, o.keys["dave"])
	head.Kind = statement.KindEnrolment
	head.Person = ""
	head.Host = "db1"
	stolen := o.sign(statement.Enrolment{Head: head, Token: token, MachineID: statement.HashOf([]byte("thief")),
		Identity: o.public(thief),
		HostKeys: []statement.Key{o.public(thief)}}, once, thief)
	alice := o.user("alice")
	for what, shown := range [][]statement.Proof{o.enrolments, nil, {stolen}, {stolen, o.enrolments[0]},
		{o.enrolments[0], stolen}} {
		o.hosts = shown
		_, stderr, code := alice.Run("host", "list")
		if warned := strings.Contains(stderr, "a different machine that the broker lists as db1"); code != 0 ||
			warned != (what > 1) {
			t.Errorf("step %d: exit %d, warned: %v\n%s", what, code, warned, stderr)
		}
		out, _, _ := alice.Run("known-hosts", "db1")
		if strings.Contains(out, string(o.public(thief))) || !strings.Contains(out, string(o.public(o.hostKey))) {
			t.Errorf("step %d: known-hosts printed\n%s", what, out)
		}
	}
}

// keyReport signs a report that the sshd of db1 has a new host key.
func (s *deployment) keyReport(identity, key ed25519.PrivateKey, sequence uint64) *statement.Proof {
	s.t.Helper()
	head := s.head("dave", statement.KindReport)
	head.Person = ""
	head.Host = "db1"
	proof := s.sign(statement.Report{Head: head, Sequence: sequence, What: statement.HostKeysChanged,
		Service: "pim-hostd", At: head.Created,
		HostKeys: []statement.Key{s.public(key)}}, identity)
	return &proof
}

// Only the enrolled machine reports the keys of its sshd. The newest report stays, also when a broker shows an older
// one or none.
func TestThreat_HostileBrokerCannotAddAHostKey(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	identity := o.machines["db1"]
	thief := clitest.NewKey(t)
	first := clitest.NewKey(t)
	second := clitest.NewKey(t)
	foreign := newDeployment(t, "127.0.0.1:1")
	other := o.enrol("db1", map[string]string{"tier": "db"}) // another machine, which no broker shows
	alice := o.user("alice")
	o.hosts = o.enrolments[:1]
	for _, step := range []struct {
		what  string
		shown *statement.Proof
		want  ed25519.PrivateKey
		warns bool
	}{
		{"nothing", nil, o.hostKey, false},
		{"the thief's own word", o.keyReport(thief, thief, 9), o.hostKey, true},
		{"another machine's of that name", o.keyReport(o.machines["db1"], thief, 9), o.hostKey, true},
		{"the operator's own", o.keyReport(o.keys["dave"], thief, 9), o.hostKey, true},
		{"one of another deployment", foreign.keyReport(identity, thief, 9), o.hostKey, true},
		{"another statement of the host's", &other, o.hostKey, true},
		{"the host's first", o.keyReport(identity, first, 3), first, false},
		{"its second", o.keyReport(identity, second, 7), second, false},
		{"its first again", o.keyReport(identity, first, 3), second, false},
		{"nothing again", nil, second, false},
	} {
		o.rekeyed = step.shown
		_, stderr, code := alice.Run("host", "list")
		if warned := strings.Contains(stderr, "ignoring new ssh host keys of db1"); code != 0 ||
			warned != step.warns {
			t.Errorf("%s: exit %d, warned: %v\n%s", step.what, code, warned, stderr)
		}
		if out, _, _ := alice.Run("known-hosts", "db1"); out != "db1 "+string(o.public(step.want))+"\n" {
			t.Errorf("%s: known-hosts printed %s", step.what, out)
		}
	}
}

// enrolNewer returns an enrolment of a different machine under the same host name, with a newer token.
func (s *deployment) enrolNewer(name statement.HostName) statement.Proof {
	s.t.Helper()
	once := clitest.NewKey(s.t)
	head := s.head("dave", statement.KindHostToken)
	head.Created = head.Created + 5
	head.NotAfter = head.NotAfter + 5
	return s.enrolWith(s.sign(statement.HostToken{Head: head, Name: name, Labels: map[string]string{"tier": "db"},
		Addresses: []string{string(name)},
		Key:       s.public(once), Expires: head.Created.Add(3600)}, s.keys["dave"]), once, name)
}

// known-hosts prints a host until an operator has signed the removal of this machine. After that it never prints this
// machine again.
func TestThreat_HostileBrokerCannotRemoveAHost(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	foreign := newDeployment(t, "127.0.0.1:1")
	removal := func(s *deployment, person statement.Person, identity ed25519.PrivateKey,
		signer ed25519.PrivateKey) statement.Proof {
		return s.sign(statement.Removal{Head: s.head(person, statement.KindRemoval), Name: "db1",
			Identity: s.public(identity), Why: "INC-50"}, signer)
	}
	mine := o.machines["db1"]
	later := o.revise(o.chain, func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	once := clitest.NewKey(t)
	head := o.head("carol", statement.KindHostToken)
	head.Policy = statement.PolicyRef{Revision: 2, Hash: later.Hash()}
	again := o.enrolWith(o.sign(statement.HostToken{Head: head, Name: "db1", Addresses: []string{"db1"},
		Key: o.public(once), Expires: head.Created.Add(3600)}, o.keys["carol"]), once, "db1")
	alice := o.user("alice")
	for _, step := range []struct {
		what    string
		hosts   []statement.Proof
		removed []statement.Proof
		known   bool
		says    string
	}{
		{"the host", o.enrolments[:1], nil, true, ""},
		{"silence", nil, nil, true, ""},
		{"mallory's word", nil, []statement.Proof{removal(o.deployment, "mallory", mine, o.keys["mallory"])}, true,
			"reported by a broker: the removal of db1 is signed by mallory"},
		{"mallory's, as dave's", nil, []statement.Proof{removal(o.deployment, "dave", mine, o.keys["mallory"])}, true,
			"ignoring a removal"},
		{"another deployment's", nil, []statement.Proof{removal(foreign, "dave", mine, foreign.keys["dave"])}, true,
			"ignoring a removal"},
		{"dave's of another machine", nil, []statement.Proof{removal(o.deployment, "dave", o.machines["web1"],
			o.keys["dave"])}, true, ""},
		{"dave's", nil, []statement.Proof{removal(o.deployment, "dave", mine, o.keys["dave"])}, false, ""},
		{"the host again", o.enrolments[:1], nil, false, "an operator removed it"},
		{"a newer machine", []statement.Proof{again}, nil, true, ""},
		{"dave's of the older one", []statement.Proof{again},
			[]statement.Proof{removal(o.deployment, "dave", mine, o.keys["dave"])}, true, ""},
	} {
		o.hosts = step.hosts
		o.removed = step.removed
		if step.what == "dave's" { // dave is no operator any more when alice asks
			o.policies = func(uint64) []statement.Proof { return []statement.Proof{o.chain.Proofs()[0], later} }
		}
		_, stderr, code := alice.Run("host", "list")
		if code != 0 || !strings.Contains(stderr, step.says) || (step.says == "" &&
			strings.Contains(stderr, "ignoring a removal")) {
			t.Errorf("%s: exit %d\n%s", step.what, code, stderr)
		}
		if out, _, _ := alice.Run("known-hosts", "db1"); (out != "") != step.known {
			t.Errorf("%s: known-hosts printed %q", step.what, out)
		}
	}
}
