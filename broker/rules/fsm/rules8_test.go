package fsm

import (
	"bytes"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash/crc32"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// underBothRules runs a test under rules 7, whose results are frozen, and under rules 8.
func underBothRules(t *testing.T, test func(t *testing.T, dep *deployment, isNew bool)) {
	for _, rules := range []int{7, 8} {
		t.Run(fmt.Sprint("rules ", rules), func(t *testing.T) { test(t, newDeploymentUnder(t, rules), rules == 8) })
	}
}

func TestUserWhoMayRevokeGrantMayAlsoDenyRequest(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		for host, person := range map[statement.HostName]statement.Person{"db1": "bob", "db2": "dave"} {
			p := dep.signRequest("alice", "root", host)
			dep.fileAndApprove(p, "bob")
			dep.refuse(broker.Denied, dep.signDenial("frank", p))
			dep.refuse(broker.Missing, dep.signDenial("mallory", p))
			_, denial := dep.file(dep.signDenial(person, p))
			_, approval := dep.file(dep.signApproval("carol", p))
			if (denial == nil) != isNew || (approval == nil) == isNew {
				t.Errorf("the denial by %s: %v; the last approval: %v", person, denial, approval)
			}
		}
	})
}

func TestUndoingARevisionDoesNotReviveARequest(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		p := dep.signRequest("alice", "root", "db1")
		dep.fileAndApprove(p, "bob")
		for _, eligible := range []policy.Name{"erin", "alice"} {
			dep.accept(dep.signRevision(changeRole("root", func(r *policy.Role) { r.Eligible = []policy.Name{eligible} })))
		}
		if _, err := dep.file(dep.signApproval("carol", p)); (err != nil) != isNew {
			t.Errorf("the last approval: %v", err)
		}
	})
}

// extendTimes extends a grant repeatedly, each time after the previous extension has begun. It returns the last extension.
func (dep *deployment) extendTimes(last statement.Proof, times int) statement.Proof {
	for range times {
		last = dep.signExtension(last)
		dep.passTo(dep.fileAndApprove(last, "bob").Grant.From)
		dep.reload()
	}
	return last
}

func TestRevokingExpiredGrantSuggestsRevokingItsExtension(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		first := dep.openGrant()
		id := dep.requestOf(first).ID
		last := dep.extendTimes(first, 6) // longer than Retention
		if !isNew {
			dep.refuse(broker.Missing, dep.signEnd("dave", statement.Revoke, first))
			return
		}
		if hint := dep.refuse(broker.Expired, dep.signEnd("dave", statement.Revoke, first)).Hint; hint != "pim-ssh revoke "+grantOf(last) {
			t.Errorf("hint: %s", hint)
		}
		dep.passTo(dep.requestOf(last).Grant.Until)
		dep.refuseWith("grant-lapsed-before", dep.signEnd("alice", statement.Return, first))
		dep.now += statement.Time(Retention + 1)
		dep.openGrant()
		if _, isKept := dep.state.Request(id); isKept {
			t.Error("the grant is kept after its last extension was dropped")
		}
	})
}

// Hosts report a session under the grant in which it began, so that is the grant which an alert names.
func TestAlertAboutExpiredGrantRevokesTheGrantsExtension(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		dep.accept(dep.signRevision(func(doc *policy.Document) {
			changeRole("db-admin", func(r *policy.Role) {
				r.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.NewNetwork: policy.EndGrant}
			})(doc)
			doc.V = doc.MinVersion()
		}))
		first := dep.openGrant()
		last := dep.extendTimes(first, 2)
		alert := event.GrantAlert{Grant: dep.requestOf(first).Grant.ID, Rule: policy.NewNetwork}
		if _, err := dep.apply(ActOn(alert, dep.now).WithRulesOf(dep.state)); err != nil || dep.requestOf(last).live(dep.now) == isNew {
			t.Errorf("the extension is %s: %v", dep.requestOf(last).Grant.Phase(dep.now), err)
		}
	})
}

func TestAHookCannotDemandMoreApproversThanThereAre(t *testing.T) {
	demand := func(more int) func(*Command) {
		return withChecks(broker.ProposerChecks{Hook: &broker.HookVerdict{Evaluation: "e1", More: more, Why: "change freeze"}})
	}
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		for _, role := range []statement.RoleName{"web-deploy", "db-admin"} {
			dep.accept(dep.signRevision(changeRole(role, func(r *policy.Role) {
				r.Hook = &policy.Hook{URL: "https://hook/", Key: publicKeyOf("hook")}
			})))
		}
		wantRefused := func(p statement.Proof, more int) {
			t.Helper()
			if !isNew {
				dep.accept(p, demand(more))
				return
			}
			refuseBecause(t, dep, broker.Denied, p, "change freeze", demand(more))
		}
		wantRefused(dep.signRequest("alice", "web-deploy", "web1"), 1) // approvals: none
		wantRefused(dep.signRequest("alice", "db-admin", "db1"), 3)    // one of three approvers
		possible := dep.signRequest("alice", "db-admin", "db2")
		dep.accept(possible, demand(2))
		wantRefused(dep.signApproval("bob", possible), 3)
	})
}

func TestUnlistedKeyCanBeBlockedOnlyIfProposedRevisionAddsIt(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		block := func(of statement.Person) statement.Proof {
			return dep.sign(statement.Block{Head: dep.head(statement.KindBlock, "dave"), Of: of,
				Keys: []statement.Key{publicKeyOf("laptop")}, Why: "left"}, key("dave"))
		}
		dep.accept(dep.signRevision(threeStewards(2)))
		dep.refuse(broker.Missing, block("erin"))
		next := dep.draftRevision(func(doc *policy.Document) {
			doc.People["erin"] = policy.PersonEntry{Keys: []statement.Key{publicKeyOf("laptop")}, Account: "erin"}
		})
		dep.fileFor(signPolicy(t, next, string(next.Stewards.People[0])), "RevisionProposed")
		dep.refuse(broker.Missing, block("alice"))
		if _, err := dep.file(block("erin")); (err == nil) != isNew {
			t.Errorf("the block: %v", err)
		}
	})
}

// A broker that has loaded a snapshot sweeps sooner than the others, so a second sweep must find nothing to drop.
func TestPruningExtendedGrantsASecondTimeChangesNothing(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) { r.Longest = policy.MaxWindow })
	extend := func(base statement.Proof, duration statement.Seconds) statement.Proof {
		p := dep.signRequestWith(func(r *statement.Request) {
			r.Extends = grantOf(base)
			r.Duration = duration
		})
		dep.fileAndApprove(p, "bob")
		return p
	}
	short := extend(dep.openGrant(), 60) // it ends before the grant that it extends
	dropAt := dep.requestOf(short).Grant.Until.Add(Retention + extendedKept)
	last := extend(short, policy.MaxWindow)
	dep.passTo(dep.now + 60)
	for range 4 {
		dep.passTo(dep.now.Add(6 * statement.Day))
		last = extend(last, policy.MaxWindow)
	}
	dep.now = dropAt + 1
	extend(last, 60)
	digest := dep.state.Digest()
	dep.state.sweep()
	if dep.state.Digest() != digest {
		t.Error("a second sweep changes the state")
	}
}

func TestBrokersKeepOnlyALimitedNumberOfEachUsersExtendedGrants(t *testing.T) {
	dep := newDeployment(t)
	last := dep.openGrant()
	for range maxExtendedKept + 20 {
		last = dep.signExtension(last)
		dep.passTo(dep.fileAndApprove(last, "bob").Grant.From)
	}
	const recent = 4 // within Retention
	if kept := len(dep.state.Requests()); kept != maxExtendedKept+recent {
		t.Errorf("%d requests are kept", kept)
	}
}

func TestSnapshotCannotFakeThePolicyHistory(t *testing.T) {
	underBothRules(t, func(t *testing.T, dep *deployment, isNew bool) {
		dep.accept(dep.signRevision(changeRole("root", func(r *policy.Role) { r.Eligible = []policy.Name{"erin"} })))
		var data bytes.Buffer
		var form snapshot
		if err := errors.Join(dep.state.Freeze().Encode(&data), json.Unmarshal(data.Bytes(), &form)); err != nil {
			t.Fatal(err)
		}
		for _, decode := range []func([]byte) (*State, error){DecodeState, DecodeOwnState} {
			if state, err := decode(data.Bytes()); err != nil || state.Digest() != dep.state.Digest() {
				t.Errorf("it decodes to another state: %v", err)
			}
		}
		if isPacked := len(form.Policy) == 0; isPacked != isNew {
			t.Fatalf("the history is packed: %v", isPacked)
		}
		if !isNew {
			return
		}
		lie := bytes.ReplaceAll(form.History[:len(form.History)-crc32.Size], []byte("role root"), []byte("role none"))
		form.History = binary.BigEndian.AppendUint32(lie, crc32.ChecksumIEEE(lie))
		forged, _ := json.Marshal(form, json.Deterministic(true))
		if _, err := DecodeState(forged); err == nil {
			t.Error("another broker's snapshot can hide that a role has changed")
		}
	})
}
