package cluster

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// fillDisk restarts the node with its clock set to now, on a disk that is too full to refill the reserved space.
func (l *singleNode) fillDisk(now statement.Time) {
	l.t.Helper()
	l.close()
	l.clock = now
	l.seams.Events.Allocate = func(*os.File, int64, int64) error { return syscall.ENOSPC }
	l.open()
	if !l.node.Low() {
		l.t.Fatal("the disk is not almost full")
	}
}

func (l *singleNode) accept(p statement.Proof) {
	l.t.Helper()
	if _, err := l.propose(p); err != nil {
		l.t.Fatal(err)
	}
}

func (l *singleNode) wantRefusal(p statement.Proof, text string) {
	l.t.Helper()
	if _, err := l.propose(p); err == nil || !strings.Contains(err.Error(), text) {
		l.t.Fatalf("got %v, want %q", err, text)
	}
}

// revise publishes the next policy revision. Each steward submits their own signature separately.
func (l *singleNode) revise(edit func(*policy.Document), stewards ...statement.Person) {
	l.t.Helper()
	d := l.deployment
	doc := d.NextPolicy(edit)
	for _, steward := range stewards {
		l.accept(d.SignPolicy(doc, steward))
	}
	d.AdoptPolicy(d.SignPolicy(doc, stewards...))
}

// headNow returns a message header that is dated with the time given to fillDisk.
func (l *singleNode) headNow(kind statement.Kind, person statement.Person) statement.Head {
	head := l.deployment.Head(kind, person)
	head.Created = l.clock
	head.NotAfter = l.clock.Add(300)
	return head
}

func (l *singleNode) adminRequest(person statement.Person, role statement.RoleName, code string) statement.Proof {
	return l.deployment.SignRequest(person, role, "", 3600, l.deployment.Keys[person], func(r *statement.Request) {
		brokertest.ForAdmin(r)
		r.Head = l.headNow(statement.KindRequest, person)
		r.Expires = l.clock.Add(3600)
		r.Code = code
	})
}

func (l *singleNode) grantAdmin(person statement.Person, role statement.RoleName) {
	l.t.Helper()
	request := l.adminRequest(person, role, "")
	l.accept(request)
	l.accept(l.deployment.Approve("bob", request, func(d *statement.Decision) {
		d.Head = l.headNow(statement.KindDecision, "bob")
	}))
}

func TestStewardCanCancelAPendingRevisionEvenIfTheDiskIsAlmostFull(t *testing.T) {
	l := newSingleNode(t)
	d := l.deployment
	l.revise(func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Breakglass = d.Custodians(60)
		doc.Stewards.Delay = 3600
	}, "dave")
	waiting := d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Auditors = []statement.Person{"mallory"} }), "dave")
	l.accept(waiting)
	l.fillDisk(brokertest.Now())
	stop := d.SignPolicy(d.Chain.Stop(waiting.Hash()), "dave")
	l.accept(stop)

	l.fillDisk(l.clock.Add(7200))
	if _, err := l.node.Propose(t.Context(), fsm.TickAt(l.clock, nil)); err != nil {
		t.Fatal(err)
	}
	if l.node.Chain().Ref().Hash != stop.Hash() {
		t.Error("the stopped revision took effect")
	}
}

func TestUserEligibleToBeOperatorCanFreeSpaceOnAnAlmostFullDisk(t *testing.T) {
	for name, left := range map[string]statement.Seconds{
		"the policy is valid":           statement.Day,
		"the policy is about to expire": 60,
		"the policy has expired":        -60,
	} {
		t.Run(name, func(t *testing.T) {
			l := newSingleNode(t)
			d := l.deployment
			later := brokertest.Now().Add(policy.ShorterKeepDelay + statement.Day)
			l.revise(func(doc *policy.Document) {
				brokertest.WithArchive(doc)
				brokertest.WithAdminRoles(doc)
				doc.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"carol", "dave"}}
				doc.Expires = later.Add(left)
			}, "dave")
			for range statement.ArchiveStep {
				l.wantRefusal(l.refusal(), "web1")
			}
			l.fillDisk(later)

			if left < 0 {
				l.wantRefusal(l.adminRequest("erin", "operator", ""), "the policy expired")
			}
			if left < statement.Day {
				l.revise(func(doc *policy.Document) { doc.Expires = later.Add(statement.Day) }, "carol", "dave")
			}
			l.grantAdmin("frank", "auditor") // for a backup
			l.grantAdmin("erin", "operator")
			l.accept(d.Sign(statement.Archive{Head: l.headNow(statement.KindArchive, "erin"), Size: statement.ArchiveStep,
				Root: statement.Hash{1}, Carryover: statement.Hash{1}, Until: brokertest.Now()}, "erin"))
		})
	}
}

// Refusals do not use up the reserve. Wrong TOTP codes are the exception, or they could be guessed without limit.
func TestAlmostFullDiskLogsNoRefusalsExceptWrongTOTPCodes(t *testing.T) {
	l := newSingleNode(t)
	d := l.deployment
	l.revise(func(doc *policy.Document) {
		brokertest.WithAdminRoles(doc)
		role := doc.Roles["operator"]
		role.Factors.Ask = policy.TOTP
		doc.Roles["operator"] = role
	}, "dave")
	seed := []byte("sealed")
	proposeWithCode := func(p statement.Proof, right bool) error {
		command, err := fsm.CommandFor(p, 0)
		if err != nil {
			t.Fatal(err)
		}
		command.Checks.Code = &broker.CodeCheck{Right: right, Seed: statement.HashOf(seed)}
		_, err = l.node.Propose(t.Context(), command)
		return err
	}
	enrol := statement.Factor{Head: d.Head(statement.KindFactor, "erin"), Action: statement.EnrolFactor, Sealed: seed, First: "123456"}
	if err := proposeWithCode(d.Sign(enrol, "erin"), true); err != nil {
		t.Fatal(err)
	}
	l.fillDisk(brokertest.Now())
	_, before := l.digest()

	l.wantRefusal(l.adminRequest("alice", "operator", ""), "alice")
	var err error
	for range 2 * fsm.MaxFailures {
		err = proposeWithCode(l.adminRequest("erin", "operator", "000000"), false)
	}
	if broker.ReasonOf(err).Code != "codes-locked" {
		t.Errorf("the last guess was answered with: %v", err)
	}
	if _, after := l.digest(); after-before != fsm.MaxFailures {
		t.Errorf("%d events were logged, want %d", after-before, fsm.MaxFailures)
	}
}
