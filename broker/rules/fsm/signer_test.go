package fsm

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestSSOGroupMembersCanRequestAndApprove(t *testing.T) {
	dep := newDirectory(t, nil)
	zoe := dep.join("zoe", "dba")
	lena := dep.join("lena", "leads")
	dep.refuseWith("not-eligible", dep.join("yann").requests())
	p := zoe.requests()
	dep.accept(p)
	dep.refuseWith("request-missing", dep.join("yann").approves(p))
	if len(dep.state.Inbox(lena.signer(), dep.now)) != 1 {
		t.Error("lena is not asked")
	}
	dep.accept(lena.approves(p))
	dep.reload()
	if needs := dep.state.Needs(dep.requestOf(p).ID, dep.now); len(needs) != 1 || needs[0].Count != 1 ||
		len(dep.state.Inbox(lena.signer(), dep.now)) != 0 {
		t.Errorf("lena's approval does not count: %v", needs)
	}
	dep.accept(dep.signApproval("carol", p))
	dep.accept(zoe.addsKey(p))
	dep.accept(dep.signRevision(func(*policy.Document) {}))
	if r := dep.requestOf(p); !r.live(dep.now) || len(r.Issued) != 2 {
		t.Fatalf("after a revision that changes nothing: %+v", r)
	}
	dep.accept(dep.signRevision(changeRole("ops", func(r *policy.Role) { r.Eligible = []policy.Name{"corp:other"} })))
	if dep.requestOf(p).live(dep.now) {
		t.Error("the grant outlives the eligibility of its group")
	}
}

func TestPreapprovedSSOGroupNeedsNoApproval(t *testing.T) {
	dep := newDirectory(t, func(r *policy.Role) { r.Active = []policy.Eligibility{{Who: "corp:oncall"}} })
	if dep.accept(dep.join("zoe", "oncall").requests()).Grant == "" || dep.accept(dep.join("max", "dba").requests()).Grant != "" {
		t.Error("want a grant for the active group alone")
	}
}

func TestSSOSessionValidityIsCheckedAgainstBrokersClock(t *testing.T) {
	dep := newDirectory(t, nil)
	zoe := dep.join("zoe", "dba")
	dep.now = dep.now.Add(ssoSessionLength - 1)
	late := zoe.requests()
	dep.now += 2 * statement.Time(broker.MaxAhead)
	early := dep.join("max", "dba")
	dep.now -= statement.Time(broker.MaxAhead)
	ahead := early.requests()
	dep.now = startTime.Add(ssoSessionLength)
	if dep.refuseWith("sign-in-over", late) || dep.refuseWith("sign-in-future", ahead) {
		t.Error("somebody who is not signed in writes to the record")
	}
}

func TestRequestExpiresWithRequestersOrApproversSSOSession(t *testing.T) {
	dep := newDirectory(t, nil)
	oldAsker := dep.join("zoe", "dba")
	oldApprover := dep.join("lena", "leads")
	dep.now = dep.now.Add(ssoSessionLength - 100)
	asked := oldAsker.requests()
	approved := dep.join("max", "dba").requests()
	dep.accept(asked)
	dep.accept(approved)
	dep.accept(oldApprover.approves(approved))
	dep.now += 100
	dep.refuseWith("sign-in-ends-first", dep.signApproval("carol", approved))
	wantKinds(t, dep.tick().Events, "RequestExpired", "RequestExpired")
}

// Whoever is called the same as the holder of a grant, and is somebody else, is told that there is none.
func TestThreat_SSOUserWithSameNameCannotAccessAnothersGrant(t *testing.T) {
	for name, people := range map[string]func(*deployment) (holder, namesake user){
		"a successor": func(dep *deployment) (user, user) {
			return dep.join("zoe", "dba"), dep.logInAs("zoe@corp", "id-another", "another", "dba")
		},
		"another job": func(dep *deployment) (user, user) { return dep.startJob("job 1"), dep.startJob("job 2") },
		"the provider's word for a listed person": func(dep *deployment) (user, user) {
			return dep.logInAs("alice", "id-alice", "alice", "dba"), dep.logInAs("alice", "id-alice", "forged", "dba")
		},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDirectory(t, nil)
			holder, namesake := people(dep)
			granted := dep.grantOps(holder.requests())
			pending := holder.requests()
			dep.accept(pending)
			dep.reload()
			extends := func(r *statement.Request) { r.Extends = grantOf(granted) }
			dep.refuseWith("grant-missing", namesake.ends(statement.Return, granted))
			dep.refuseWith("grant-missing", namesake.addsKey(granted))
			dep.refuseWith("request-missing", namesake.ends(statement.Withdraw, pending))
			dep.refuseWith("extended-grant-missing", namesake.requests(extends))
			dep.accept(namesake.requests()) // no duplicate of the holder's
			dep.refuseWith("request-twice", holder.requests())
			dep.accept(holder.requests(extends))
			dep.accept(holder.ends(statement.Withdraw, pending))
			dep.accept(holder.ends(statement.Return, granted))
		})
	}
}

func TestThreat_SSOTokenAloneDoesNotGiveTheRightsOfAListedUser(t *testing.T) {
	dep := newDirectory(t, func(r *policy.Role) { r.Approvals.From = []policy.Name{"bob", "carol"}; r.Trusts = nil })
	forged := func(person statement.Person) user { return dep.logInAs(person, "id-"+string(person), "forged", "dba") }
	granted := dep.openGrant()
	pending := dep.signRequest("erin", "db-admin", "db1")
	dep.accept(pending)
	dep.refuseWith("not-eligible", forged("alice").requests(func(r *statement.Request) { r.Role = "db-admin" }))
	dep.refuseWith("request-missing", forged("bob").approves(pending))
	for _, person := range []statement.Person{"alice", "bob", "dave", "frank"} { // holder, approver, operator, auditor
		dep.refuseWith("grant-missing", forged(person).ends(statement.Revoke, granted))
	}
	dep.skipDigests = true
	for n := range MaxOpen {
		dep.accept(forged("alice").requests(func(r *statement.Request) { r.Reason = fmt.Sprint("request ", n) }))
	}
	last := dep.state.Requests()[MaxOpen].Dossier.Request
	dep.refuseWith("open-too-many", forged("alice").requests())
	dep.accept(dep.signRequest("alice", "root", "db1"))
	dep.accept(dep.signEnd("alice", statement.Withdraw, last))
}

func TestThreat_SSOLoginCannotReuseRecentTOTPCheckOfAListedUser(t *testing.T) {
	dep := newDirectory(t, nil)
	dep.accept(dep.signFactor("alice", "123456", ""), withChecks(rightCode(100)))
	signIn := dep.logInAs("alice", "id-alice", "forged", "dba").signer().SignIn
	forged := &transition{state: dep.state, now: dep.now, signer: Signer{"alice", signIn}}
	listed := &transition{state: dep.state, now: dep.now, signer: Signer{Person: "alice"}}
	if err := listed.checkCode(policy.TOTP, 900, "alice", ""); err != nil {
		t.Fatal(err)
	}
	if forged.checkCode(policy.TOTP, 900, "alice", "") == nil {
		t.Error("the provider rides on alice's fresh code")
	}
}

func TestThreat_RenamedSSOUserStillCountsAsSameUser(t *testing.T) {
	dep := newDirectory(t, func(r *policy.Role) {
		r.Default = 1800
		r.Budget = policy.Budget{Time: 1800, Per: statement.Day}
	})
	zoe := dep.logInAs("zoe.new@corp", "id-zoe", "desk", "dba", "leads")
	p := dep.join("zoe", "dba").requests()
	dep.accept(p)
	dep.refuseWith("decision-own", zoe.approves(p))
	dep.accept(dep.join("lena", "leads").approves(p))
	lena := dep.logInAs("lena.new@corp", "id-lena", "laptop", "leads")
	dep.refuseWith("decision-filed", lena.approves(p))
	if len(dep.state.Inbox(zoe.signer(), dep.now))+len(dep.state.Inbox(lena.signer(), dep.now)) > 0 {
		t.Error("they are asked to decide")
	}
	dep.accept(dep.signApproval("carol", p))
	dep.reload()
	dep.refuseWith("budget-spent", zoe.requests())
	dep.accept(dep.logInAs("zoe@corp", "id-another", "another", "dba").requests())
	dep.accept(zoe.ends(statement.Return, p))
}

func TestRenamedSSOUserCannotReviewOwnEmergencyGrant(t *testing.T) {
	dep := newDirectory(t, func(r *policy.Role) {
		r.Emergency = true
		r.PlainKey = true
	})
	p := dep.join("zoe", "dba").requests()
	dep.accept(p)
	for range 2 { // until the request is dropped
		dep.now += 7200
		dep.tick()
		dep.accept(dep.signRequest("alice", "root", "db1"))
	}
	dep.reload()
	dep.refuseWith("review-own", dep.logInAs("zoe.new@corp", "id-zoe", "desk", "audit").reviews(p))
	dep.refuseWith("review-missing", dep.join("yann").reviews(p))
	dep.accept(dep.join("ada", "audit").reviews(p))
}

func TestSSOUsersLeaveNoStateBehindAfterGrantsExpire(t *testing.T) {
	dep := newDirectory(t, func(r *policy.Role) { r.Budget = policy.Budget{Time: 3600, Per: statement.Day} })
	for n := range 3 {
		person := dep.join(fmt.Sprint("p", n), "dba")
		if p := dep.grantOps(person.requests()); n > 0 {
			dep.accept(person.ends(statement.Return, p))
		}
	}
	dep.now += 1800
	dep.tick()
	dep.now = dep.now.Add(policy.MaxPer + 3600)
	dep.listKeys("k2")
	s := dep.state
	if left := len(s.requests) + len(s.outcomes) + len(s.usage) + len(s.openBy) + len(s.endedBy) + len(s.pending); left > 0 {
		t.Errorf("%d rows are left, %d of them budgets", left, len(s.usage))
	}
	dep.reload()
}

func TestSSOAndPoolMessagesAreRefusedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	token := bodyOf[statement.HostToken](dep.signToken("db3", "db", "dave"))
	token.Pool = "db"
	token.Labels = nil
	token.SignIn = dep.logInAs("dave", "id-dave", "dave").signIn
	for name, p := range map[string]statement.Proof{
		"a person with @":             dep.join("zoe", "dba").requests(),
		"a listed key's sign-in":      dep.logInAs("alice", "id-alice", "alice").requests(),
		"a sign-in in a host's token": dep.signEnrolmentWith("db3", "db3", dep.sign(token, key("dave"))),
		"labels": dep.signRequestWith(func(r *statement.Request) {
			r.Hosts = nil
			r.Labels = map[string]string{"tier": "db"}
		}),
	} {
		if dep.refuseWith("rules-too-old", p) {
			t.Errorf("%s is in the record", name)
		}
	}
	if _, err := dep.apply(SetKeys(policy.KeySet{}, dep.now).WithRulesOf(dep.state)); err == nil {
		t.Error("keys are taken")
	}
}
