package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func rightCode(step uint64) broker.ProposerChecks {
	return broker.ProposerChecks{Code: &broker.CodeCheck{Right: true, Step: step}}
}
func wrongCode() broker.ProposerChecks { return broker.ProposerChecks{Code: &broker.CodeCheck{}} }

// newDeploymentWithCodes returns a deployment in which db-admin requires TOTP codes from requesters and approvers.
// alice and bob enrolled their seeds at time step 100.
func newDeploymentWithCodes(t tester, fresh statement.Seconds) *deployment {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Factors = policy.Factors{Ask: policy.TOTP, Approve: policy.TOTP, Fresh: fresh}
	})
	for _, person := range []statement.Person{"alice", "bob"} {
		dep.accept(dep.signFactor(person, "123456", ""), withChecks(rightCode(100)))
	}
	return dep
}

func TestThreat_EachTOTPCodeWorksOnlyOnce(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	asks := func(code string) statement.Proof { return dep.signRequestWithCode("alice", "db-admin", code, "db1") }
	refuseBecause(t, dep, broker.Denied, dep.signRequest("alice", "db-admin", "db1"), "a TOTP code is required",
		withChecks(broker.ProposerChecks{}))
	refuseBecause(t, dep, broker.Denied, asks("000001"), "the TOTP code is wrong", withChecks(wrongCode()))
	// nobody judged it
	refuseBecause(t, dep, broker.Denied, asks("000002"), "the TOTP code is wrong", withChecks(broker.ProposerChecks{}))
	refuseBecause(t, dep, broker.Denied, asks("000003"), "the TOTP code has already been used", withChecks(rightCode(100)))
	p := asks("000004")
	dep.accept(p, withChecks(rightCode(101)))
	again := dep.signRequestWith(func(r *statement.Request) {
		r.Code = "000004"
		r.Hosts = []statement.HostName{"db2"}
	})
	refuseBecause(t, dep, broker.Denied, again, "the TOTP code has already been used", withChecks(rightCode(101)))
	older := dep.signRequestWith(func(r *statement.Request) {
		r.Code = "000005"
		r.Hosts = []statement.HostName{"db2"}
	})
	refuseBecause(t, dep, broker.Denied, older, "the TOTP code has already been used", withChecks(rightCode(99)))

	yes := dep.draftDecision("bob", statement.Approve, p)
	refuseBecause(t, dep, broker.Denied, dep.sign(yes, key("bob")), "a TOTP code is required")
	yes.Code = "000006"
	yes.Nonce = "00000000000000000000000000000000"
	dep.accept(dep.sign(yes, key("bob")), withChecks(rightCode(101)))
	if dep.requestOf(p).Grant == nil {
		t.Error("nothing opened")
	}
	if first, err := dep.file(p, withChecks(rightCode(101))); err != nil || len(first.Events) != 0 {
		t.Errorf("the same statement again: %v %v", kinds(first.Events), err)
	}
}

func TestRefusedRequestStillConsumesItsTOTPCode(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	long := dep.signRequestWith(func(r *statement.Request) {
		r.Code = "000001"
		r.Duration = 5 * 3600
	})
	refuseBecause(t, dep, broker.Denied, long, "longer than", withChecks(rightCode(101)))
	refuseBecause(t, dep, broker.Denied, dep.signRequestWithCode("alice", "db-admin", "000001", "db1"),
		"the TOTP code has already been used", withChecks(rightCode(101)))
}

func TestTOTPCodeIsNotRequiredAgainSoonAfterValidOne(t *testing.T) {
	dep := newDeploymentWithCodes(t, 600)
	dep.now += 599
	dep.accept(dep.signRequest("alice", "db-admin", "db1")) // enrolled with a code just now
	dep.now += 1
	refuseBecause(t, dep, broker.Denied, dep.signRequest("alice", "db-admin", "db2"), "a TOTP code is required")
}

func TestThreat_WrongTOTPCodesCauseIncreasingLockouts(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	host := []statement.HostName{"db1"}
	fail := func(n int) {
		for range n {
			dep.refuse(broker.Denied, dep.signRequestWithCode("alice", "db-admin", "000000", host...),
				withChecks(wrongCode()))
		}
	}
	fail(4)
	// a right one forgets them
	dep.accept(dep.signRequestWithCode("alice", "db-admin", "000001", "db2"), withChecks(rightCode(101)))
	fail(4)
	if f := dep.state.factors["alice"]; f.Failures != 4 || f.LockedUntil != 0 {
		t.Fatalf("%+v", f)
	}
	for i, lock := range []statement.Seconds{900, 1800, 3600, 7200, 14400, 28800, 57600, 86400, 86400} {
		fail(1)
		if f := dep.state.factors["alice"]; f.LockedUntil != dep.now.Add(lock) {
			t.Fatalf("lock %d: until %s, want %d s from %s", i, f.LockedUntil, lock, dep.now)
		}
		other := dep.signRequestWith(func(r *statement.Request) {
			r.Code = "000002"
			r.Hosts = []statement.HostName{"db1", "db2"}
		})
		// a right one does not help while it lasts
		refuseBecause(t, dep, broker.Denied, other, "TOTP is locked for alice until", withChecks(rightCode(uint64(200+i))))
		dep.accept(dep.sign(statement.Request{
			Head: dep.head(statement.KindRequest, "erin"), Role: "web-deploy", Hosts: []statement.HostName{"web1"},
			Duration: 60, Reason: "release", Expires: dep.now.Add(60),
		}, key("erin"))) // nobody else is locked
		dep.now = dep.state.factors["alice"].LockedUntil
		fail(4)
	}
	data, err := EncodeState(dep.state)
	if err != nil {
		t.Fatal(err)
	}
	s, err := DecodeState(data)
	if err != nil || s.Digest() != dep.state.Digest() ||
		s.factors["alice"].LockedUntil != dep.state.factors["alice"].LockedUntil {
		t.Errorf("the state from a snapshot lacks it: %v", err)
	}
}

func TestARecoveryCodeWorksOnce(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	recovery := func(n int) broker.ProposerChecks {
		return broker.ProposerChecks{Code: &broker.CodeCheck{Right: true, Recovery: n}}
	}
	dep.accept(dep.signRequestWithCode("alice", "db-admin", "abcde-fgh23", "db1"), withChecks(recovery(3)))
	second := dep.signRequestWith(func(r *statement.Request) {
		r.Code = "abcde-fgh23"
		r.Hosts = []statement.HostName{"db2"}
	})
	refuseBecause(t, dep, broker.Denied, second, "recovery code 3 has already been used", withChecks(recovery(3)))
	third := dep.signRequestWith(func(r *statement.Request) {
		r.Code = "abcde-fgh24"
		r.Hosts = []statement.HostName{"db2"}
	})
	dep.accept(third, withChecks(recovery(4)))
}

func TestThreat_StolenKeyCannotReplaceTOTPSecret(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	both := func(first, old broker.CodeCheck) broker.ProposerChecks {
		return broker.ProposerChecks{Code: &first, Old: &old}
	}
	refuseBecause(t, dep, broker.Denied, dep.signFactor("alice", "123456", ""), "replacing it requires a current TOTP code",
		withChecks(rightCode(500)))
	refuseBecause(t, dep, broker.Denied, dep.signFactor("alice", "123457", "000000"), "the TOTP code is wrong",
		withChecks(both(broker.CodeCheck{Right: true, Step: 501}, broker.CodeCheck{})))
	if f := dep.state.factors["alice"]; f.Failures != 1 {
		t.Errorf("it is not counted: %+v", f)
	}
	refuseBecause(t, dep, broker.Denied, dep.signFactor("alice", "123458", "000001"), "the TOTP code does not match the new secret",
		withChecks(both(broker.CodeCheck{}, broker.CodeCheck{Right: true, Step: 502})))
	refuseBecause(t, dep, broker.Denied, dep.signFactor("alice", "123459", "000001"), "has already been used",
		withChecks(both(broker.CodeCheck{Right: true, Step: 503}, broker.CodeCheck{Right: true, Step: 100})))
	dep.accept(dep.signFactor("alice", "123450", "000002"),
		withChecks(both(broker.CodeCheck{Right: true, Step: 504}, broker.CodeCheck{Right: true, Step: 504})))

	refuseBecause(t, dep, broker.Denied, dep.signFactorReset("bob", "alice"), "only operators")
	refuseBecause(t, dep, broker.Missing, dep.signFactorReset("dave", "erin"), "has not enrolled TOTP")
	dep.accept(dep.signFactorReset("dave", "alice"))
	refuseBecause(t, dep, broker.Denied, dep.signRequestWithCode("alice", "db-admin", "000009", "db1"),
		"has not enrolled TOTP", withChecks(rightCode(600)))
	dep.accept(dep.signFactor("alice", "123451", ""), withChecks(rightCode(601)))
}

func TestOperatorCannotResetOwnTOTP(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	dep.accept(dep.signFactor("dave", "123456", ""), withChecks(rightCode(100)))
	refuseBecause(t, dep, broker.Denied, dep.signFactorReset("dave", "dave"), "you cannot reset your own")
}

// A request from before the role demanded a code does not open without one, whoever approves it and whatever the
// policy.
func TestThreat_NewTOTPRequirementAppliesToPendingRequests(t *testing.T) {
	for name, approvals := range map[string]policy.Approvals{
		"approved afterwards": {Count: 1, From: []policy.Name{"approvers"}}, "needing nobody any more": {None: true},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(*policy.Document, *policy.Role) {})
			p := dep.signRequest("alice", "db-admin", "db1")
			dep.accept(p)
			dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
				r.Factors.Ask = policy.TOTP
				r.Approvals = approvals
				r.PlainKey = approvals.None
			})))
			if approvals.None {
				if dep.requestOf(p).Grant != nil {
					t.Error("the policy opened it")
				}
				return
			}
			refuseBecause(t, dep, broker.Denied, dep.signApproval("bob", p), "was submitted without a TOTP code")
		})
	}
}
