package fsm

import (
	"errors"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Honest brokers run Decide on every command of the leader, so a forged command changes nothing.
func TestCompromisedLeaderCannotForgeSignedMessages(t *testing.T) {
	at := func(c Command, t statement.Time) Command {
		c.At = t
		return c
	}
	cases := map[string]func(dep *deployment) Command{
		"by a request stamped a year ahead": func(dep *deployment) Command {
			return at(dep.command(dep.signRequest("alice", "web-deploy", "web1")), dep.now.Add(365*statement.Day))
		},
		"by an approval stamped an hour ahead": func(dep *deployment) Command {
			p := dep.signRequest("alice", "db-admin", "db1")
			dep.accept(p)
			return at(dep.command(dep.signApproval("bob", p)), dep.now.Add(3600))
		},
		"by an approval kept back for two minutes": func(dep *deployment) Command {
			p := dep.signRequest("alice", "db-admin", "db1")
			dep.accept(p)
			c := dep.command(dep.signApproval("bob", p))
			dep.now += 120
			return at(c, dep.now)
		},
		"by an approval kept back, stamped with the past": func(dep *deployment) Command {
			p := dep.signRequest("alice", "db-admin", "db1")
			dep.accept(p)
			c := dep.command(dep.signApproval("bob", p))
			dep.now += 120
			dep.accept(dep.signRequest("erin", "web-deploy", "web1")) // the cluster's now has moved on
			return at(c, c.At)
		},
		"by a request in alice's name": func(dep *deployment) Command {
			return dep.command(dep.sign(dep.draftRequest("alice", "web-deploy", "web1"), key("b1 identity")))
		},
		"by an approval in bob's name": func(dep *deployment) Command {
			p := dep.signRequest("alice", "db-admin", "db1")
			dep.accept(p)
			return dep.command(dep.sign(dep.draftDecision("bob", statement.Approve, p), key("b1 identity")))
		},
		"by a command of the wrong kind": func(dep *deployment) Command {
			c := dep.command(dep.signRequest("alice", "db-admin", "db1"))
			c.Kind = FileDecision
			return c
		},
		"by bytes that are no statement": func(*deployment) Command {
			return Command{V: CommandVersion, Kind: FileRequest, Rules: 1,
				Proof: statement.Proof{Payload: []byte(`{"v":1}`)}}
		},
		"by no statement at all": func(*deployment) Command {
			return Command{V: CommandVersion, Kind: FileRequest, Rules: 1}
		},
		"by a statement that was changed": func(dep *deployment) Command {
			c := dep.command(dep.signRequest("alice", "web-deploy", "web1"))
			c.Proof.Payload = []byte(strings.Replace(string(c.Proof.Payload), `"duration":1800`, `"duration":3600`, 1))
			return c
		},
		"by a policy of its own": func(dep *deployment) Command {
			return dep.command(signPolicy(dep.t, dep.draftRevision(changeRole("root", func(r *policy.Role) {
				r.Approvals.Count = 1
			})), "mallory"))
		},
		"by another deployment's first policy": func(dep *deployment) Command {
			doc := labPolicy()
			doc.Stewards.People = []statement.Person{"mallory"}
			return dep.command(signPolicy(dep.t, doc, "mallory"))
		},
		"by an enrolment under a token of its own": func(dep *deployment) Command {
			return dep.command(dep.signEnrolmentWith("db3", "db3", dep.signToken("db3", "db", "mallory")))
		},
		"by a report in a host's name": func(dep *deployment) Command {
			h := dep.head(statement.KindReport, "")
			h.Host = "db1"
			return dep.command(dep.sign(statement.Report{Head: h, Sequence: 1, What: statement.SessionOpened,
				Service: "sshd", At: dep.now}, key("b1 identity")))
		},
		"by a certificate statement in alice's name": func(dep *deployment) Command {
			p := dep.openGrant()
			return dep.command(dep.sign(statement.Certificate{
				Head: dep.head(statement.KindCertificate, "alice"), Grant: string(broker.StemOf(p.Hash()).Grant()),
				Key: publicKeyOf("b1 laptop"),
			}, key("b1 identity")))
		},
		"by a tick with nothing to record": func(dep *deployment) Command {
			return dep.tickCommand(dep.now.Add(600), nil)
		},
	}
	for name, make := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			c := make(dep)
			before := dep.state.Digest()
			d, err := dep.apply(c)
			if c.Kind != Tick && err == nil {
				t.Error("taken")
			}
			if len(d.Events) != 0 || dep.state.Digest() != before {
				t.Errorf("events %v: %v", kinds(d.Events), err)
			}
		})
	}
}

// A wrong clock can end requests and grants. It never opens one.
func TestCompromisedLeadersWrongClockCanEndAccessButNeverGrantIt(t *testing.T) {
	dep := newDeployment(t)
	grant := dep.openGrant()
	pending := dep.signRequest("alice", "root", "db1")
	dep.accept(pending)
	d, err := dep.apply(dep.tickCommand(dep.now.Add(365*statement.Day), nil))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range d.Events {
		switch e.(type) {
		case *event.GrantLapsed, *event.RequestExpired:
		default:
			t.Errorf("a tick became %s", e.Head().Kind)
		}
	}
	if dep.requestOf(grant).live(dep.state.Now()) || dep.requestOf(pending).State != broker.StateExpired {
		t.Error("something outlived a year")
	}
}

func TestCompromisedLeaderCannotProlongAGrantByHoldingBackItsClock(t *testing.T) {
	dep := newDeployment(t)
	p := dep.openGrant()
	until := dep.requestOf(p).Grant.Until
	dep.now += 1799
	dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
	back, err := dep.apply(dep.tickCommand(startTime, nil))
	if err != nil || len(back.Events) != 0 || dep.state.Now() != dep.now {
		t.Errorf("a clock set back: %v %v", kinds(back.Events), err)
	}
	if dep.requestOf(p).Grant.Until != until {
		t.Error("the window moved")
	}
}

func TestBrokerStopsOnUnknownCommandOrDivergedState(t *testing.T) {
	dep := newDeployment(t)
	index := dep.state.Index()
	digest := dep.state.Digest()
	cases := map[string]struct {
		c    Command
		want error
	}{
		"a command of a later version": {Command{V: 2, Kind: Tick, Rules: event.Rules},
			event.ErrUnknownVersion},
		"a command under other rules": {Command{V: CommandVersion, Kind: Tick, Rules: event.Rules + 1},
			event.ErrUnknownVersion},
		"a command of an unknown kind": {Command{V: CommandVersion, Kind: "OpenEverything",
			Rules: event.Rules}, event.ErrUnknownVersion},
		"another digest at the same index": {dep.tickCommand(dep.now,
			&StateAt{Index: index, Digest: statement.HashOf(nil)}), ErrDiverged},
		"a leader that is ahead of its own log": {dep.tickCommand(dep.now, &StateAt{Index: index + 1, Digest: digest}),
			ErrDiverged},
		"the same digest at the same index": {dep.tickCommand(dep.now, &StateAt{Index: index, Digest: digest}),
			nil},
		"a digest of an earlier index": {dep.tickCommand(dep.now,
			&StateAt{Index: index - 1, Digest: statement.HashOf(nil)}), nil},
	}
	for name, c := range cases {
		d, err := dep.apply(c.c)
		if !errors.Is(err, c.want) || MustStop(err) != (c.want != nil) || len(d.Events) != 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestUnsignedMessagesAndReadRequestsCannotBecomeRaftCommands(t *testing.T) {
	dep := newDeployment(t)
	read := statement.Read{Head: dep.head(statement.KindRead, "alice"), Method: "GET", PathAndQuery: "/v1/whoami",
		BodySHA256: statement.HashOf(nil)}
	read.NotAfter = read.Created.Add(60)
	cases := map[string]statement.Proof{
		"a read": dep.sign(read, key("alice")),
		"a session": dep.sign(statement.Session{Head: dep.head(statement.KindSession, "alice"),
			Key: publicKeyOf("s"), Until: dep.now.Add(60)}, key("alice")),
		"a host token": dep.signToken("db3", "db", "dave"),
		"nothing":      {},
		"no statement": {Payload: []byte("no statement"), Signatures: [][]byte{[]byte("x")}},
		"unsigned":     {Payload: dep.signRequest("alice", "db-admin", "db1").Payload},
	}
	for name, p := range cases {
		if _, err := CommandFor(p, dep.now); broker.KindOf(err) != broker.Invalid {
			t.Errorf("%s: %v", name, err)
		}
	}
}
