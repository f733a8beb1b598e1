package fsm

import (
	"slices"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

func TestUpdateOfProviderKeysIsIgnoredIfUnchangedInvalidOrFromWrongURL(t *testing.T) {
	dep := newDirectory(t, nil)
	k1 := tokenKey("k1").public()
	k2 := tokenKey("k2").public()
	for name, set := range map[string]policy.KeySet{
		"the same":        {From: corpKeys, Keys: []idtoken.Key{k1}},
		"none":            {From: corpKeys},
		"out of order":    {From: corpKeys, Keys: []idtoken.Key{k2, k1}},
		"no key":          {From: corpKeys, Keys: []idtoken.Key{{ID: "k", Public: "AAAA"}}},
		"another address": {From: policy.KeySource{URL: "https://other.test/keys"}, Keys: []idtoken.Key{k2}},
	} {
		if d, _ := dep.apply(SetKeys(set, dep.now).WithRulesOf(dep.state)); len(d.Events) > 0 {
			t.Errorf("%s: recorded", name)
		}
	}
	wantKinds(t, dep.listKeys("k1", "k2").Events, "ProviderKeysChanged")
}

func TestWithdrawnProviderKeyStaysValidOnlyForExistingGrants(t *testing.T) {
	dep := newDirectory(t, nil)
	zoe := dep.join("zoe", "dba")
	granted := dep.grantOps(zoe.requests())
	dep.listKeys("k2")
	dep.listKeys("k3")
	dep.reload()
	if dep.refuseWith("sign-in-key-unknown", zoe.requests()) {
		t.Error("a withdrawn key writes to the record")
	}
	dep.accept(dep.signRevision(func(*policy.Document) {}))
	dep.accept(dep.join("zoe", "dba").addsKey(granted))
	if kept := dep.state.keysFrom(corpKeys).Withdrawn; !slices.Equal(kept, []idtoken.Key{tokenKey("k1").public()}) {
		t.Errorf("kept: %v", kept)
	}
	dep.now += 1800
	dep.tick()
	dep.listKeys("k4")
	if kept := dep.state.keysFrom(corpKeys).Withdrawn; len(kept) > 0 {
		t.Errorf("kept after the grants: %v", kept)
	}
	dep.reload()
}

// Approvers and hosts fetch the provider's keys themselves, and would find none for these statements.
func TestWithdrawnProviderKeyInvalidatesPendingRequestsAndApprovals(t *testing.T) {
	dep := newDirectory(t, nil)
	old := dep.join("max", "dba").requests()
	lena := dep.join("lena", "leads")
	dep.accept(old)
	wantKinds(t, dep.listKeys("k1", "k2").Events, "ProviderKeysChanged")
	newer := dep.join("zoe", "dba").requests()
	dep.accept(newer)
	dep.accept(lena.approves(newer))
	wantKinds(t, dep.listKeys("k2").Events, "ProviderKeysChanged", "RequestExpired")
	dep.reload()
	dep.accept(dep.join("max", "dba").requests())
	if dep.accept(dep.signApproval("carol", newer)).Grant != "" {
		t.Fatal("an approval by the withdrawn key counts")
	}
	if dep.accept(dep.join("lena", "leads").approves(newer)).Grant == "" {
		t.Error("lena cannot approve again")
	}
}

func TestGrantsSurviveChangeOfProviderKeysURL(t *testing.T) {
	dep := newDirectory(t, nil)
	zoe := dep.join("zoe", "dba")
	granted := dep.grantOps(zoe.requests())
	move := func(change func(*policy.Issuer)) {
		dep.accept(dep.signRevision(func(doc *policy.Document) {
			corp := doc.Issuers["corp"]
			change(&corp)
			doc.Issuers = map[statement.IssuerName]policy.Issuer{"corp": corp}
		}))
		dep.reload()
	}
	move(func(corp *policy.Issuer) { corp.KeysURL += "2" })
	dep.refuseWith("sign-in-key-unknown", zoe.requests())
	move(func(corp *policy.Issuer) {
		corp.KeysURL = ""
		corp.Keys = []idtoken.Key{tokenKey("k1").public()}
	})
	move(func(corp *policy.Issuer) {
		corp.KeysURL = corpKeys.URL
		corp.Keys = nil
	})
	dep.listKeys("k2")
	move(func(*policy.Issuer) {})
	if !dep.requestOf(granted).live(dep.now) {
		t.Fatal("the grant has ended")
	}
	move(func(corp *policy.Issuer) {
		corp.KeysURL = ""
		corp.Keys = []idtoken.Key{tokenKey("k2").public()}
	})
	if dep.requestOf(granted).live(dep.now) || len(dep.state.providers) > 0 {
		t.Error("a key counts beside those that the policy lists")
	}
}

func TestProviderKeysAndBlocksOfSSOUsersSurviveARestore(t *testing.T) {
	dep := newDirectory(t, nil)
	zoe := dep.join("zoe", "dba")
	blocked := dep.join("max", "dba")
	granted := dep.grantOps(zoe.requests())
	dep.accept(dep.signSubjectBlock("dave", "max@corp", "id-max", false))
	dep.state = NewState()
	for _, e := range dep.events {
		Evolve(dep.state, e)
	}
	dep.accept(dep.signRestore("dave", nil))
	dep.now += 5
	if dep.requestOf(granted).live(dep.now) {
		t.Error("the grant outlasts the restore")
	}
	dep.refuseWith("subject-blocked", blocked.requests())
	dep.refuseWith("sign-in-before-restore", zoe.requests())
	dep.grantOps(dep.join("zoe", "dba").requests())
}
