package fsm

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

var fromPool = withChecks(broker.ProposerChecks{Source: "10.1.0.7"})

// addPool adds the pool web, which has a provisioning key and a limit of two hosts.
func addPool(doc *policy.Document) {
	doc.Pools = map[statement.PoolName]policy.Pool{"web": {Names: "web-*", Labels: map[string]string{"tier": "web"},
		Networks: []string{"10.1.0.0/16"}, Most: 2, Silence: 600, Keys: []statement.Key{publicKeyOf("pool")}}}
}

func changePool(change func(*policy.Pool)) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.Pools = maps.Clone(doc.Pools)
		pool := doc.Pools["web"]
		change(&pool)
		doc.Pools["web"] = pool
	}
}

func newPool(t *testing.T) *deployment {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(addPool))
	return dep
}

// newCloudPool is like newPool, but the pool's hosts are cloud instances that enrol with a workload identity.
func newCloudPool(t *testing.T) (*deployment, *brokertest.Provider) {
	dep := newPool(t)
	cloud := brokertest.NewProvider(t, "cloud")
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		doc.Issuers = map[statement.IssuerName]policy.Issuer{"cloud": {URL: cloud.Issuer().URL, Keys: cloud.Issuer().Keys}}
		doc.Machines = map[statement.Person]policy.Machine{
			"web-vm": {Issuer: "cloud", Claims: map[string]string{"sub": "web"}, Lasts: 120},
			"deploy": {Issuer: "cloud", Claims: map[string]string{"sub": "ci"}, Lasts: 120}}
		changePool(func(p *policy.Pool) {
			p.Keys = nil
			p.By = "web-vm"
			p.Instance = "vm.arn"
		})(doc)
	}))
	return dep, cloud
}

func (dep *deployment) draftPoolToken(name statement.HostName) statement.HostToken {
	return statement.HostToken{Head: dep.head(statement.KindHostToken, "web"), Pool: "web", Name: name,
		Addresses: []string{"10.1.0.7"}, Key: publicKeyOf(string(name) + " token"), Expires: dep.now.Add(300)}
}

func (dep *deployment) signPoolEnrolment(name statement.HostName, machine string) statement.Proof {
	return dep.signEnrolmentWith(name, machine, dep.sign(dep.draftPoolToken(name), key("pool")))
}

// draftCloudToken returns the unsigned host token of instance i-1. It must be signed with key("vm").
func (dep *deployment) draftCloudToken(cloud *brokertest.Provider, more brokertest.Claims) statement.HostToken {
	claims := brokertest.Claims{"sub": "web", "iat": int64(dep.now), "vm": map[string]string{"arn": "arn:instance/i-1"}}
	maps.Copy(claims, more)
	token := dep.draftPoolToken("web-i-1")
	token.Person = "web-vm"
	token.SignIn = cloud.MachineSignIn(dep.chain.Deployment(), key("vm"), claims)
	return token
}

func (dep *deployment) dropSilent(names ...statement.HostName) []event.Event {
	dep.t.Helper()
	var silent []event.PoolHost
	for _, name := range names {
		h, _ := dep.state.Host(name)
		silent = append(silent, event.PoolHost{Host: name, Identity: h.Identity})
	}
	d, err := dep.apply(DropSilent(silent, dep.now).WithRulesOf(dep.state))
	if err != nil {
		dep.t.Fatalf("drop: %v", err)
	}
	return d.Events
}

func (dep *deployment) wantCode(code broker.Code, p statement.Proof, with ...func(*Command)) {
	dep.t.Helper()
	if _, err := dep.file(p, with...); err == nil || broker.ReasonOf(err).Code != code {
		dep.t.Fatalf("got %v, want %s", err, code)
	}
}

// wantSameFromSnapshot checks that a snapshot restores the same state, including the derived fields that it does not store.
func (dep *deployment) wantSameFromSnapshot() {
	dep.t.Helper()
	s := dep.state
	again := dep.fromSnapshot()
	sameLabels := func(a, b EnrolledHost) bool { return a.Pool == b.Pool && maps.Equal(a.Labels, b.Labels) }
	if s.Digest() != again.Digest() || !maps.Equal(s.tokens, again.tokens) || !maps.Equal(s.poolSizes, again.poolSizes) ||
		!maps.Equal(s.identities, again.identities) ||
		!slices.EqualFunc(s.Hosts(), again.Hosts(), sameLabels) {
		dep.t.Fatalf("the state differs from its snapshot")
	}
}

// addPoolEvents produces every kind of pool event, and leaves a dropped host in the state.
func addPoolEvents(dep *deployment) {
	dep.accept(signPolicy(dep.t, dep.draftRevision(addPool), "dave", "frank", "gwen"))
	dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
	dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
	dep.dropSilent("web-1")
}

func TestPoolEnrolmentMustMatchPoolSettingsInPolicy(t *testing.T) {
	dep := newPool(t)
	for code, spoil := range map[broker.Code]func(*statement.HostToken){
		"pool-missing": func(token *statement.HostToken) { token.Pool = "db" },
		"pool-name-outside": func(token *statement.HostToken) {
			token.Name = "db3"
			token.Key = publicKeyOf("db3 token")
		},
		"pool-address-outside": func(token *statement.HostToken) { token.Addresses = []string{"db1"} },
		"pool-token-expired": func(token *statement.HostToken) {
			token.Created = dep.now - 20
			token.Expires = dep.now - 10
		},
		"token-future": func(token *statement.HostToken) { token.Created += 100 },
	} {
		token := dep.draftPoolToken("web-1")
		spoil(&token)
		dep.wantCode(code, dep.signEnrolmentWith(token.Name, "web-1", dep.sign(token, key("pool"))), fromPool)
	}
	dep.wantCode("pool-key-unlisted", dep.signEnrolmentWith("web-1", "web-1", dep.sign(dep.draftPoolToken("web-1"), key("dave"))), fromPool)
	dep.wantCode("pool-source-outside", dep.signPoolEnrolment("web-1", "web-1"), withChecks(broker.ProposerChecks{Source: "10.2.0.7"}))
	labelled := dep.draftPoolToken("web-1")
	labelled.Labels = map[string]string{"tier": "db"}
	if _, err := statement.Sign(labelled, key("pool")); err == nil {
		t.Error("the token of a pool has labels of its own")
	}

	dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
	dep.wantCode("pool-name-taken", dep.signPoolEnrolment("web-1", "thief"), fromPool)
	dep.wantCode("host-identity-taken", dep.signPoolEnrolment("web-2", "web-1"), fromPool)
	dep.accept(dep.signPoolEnrolment("web-2", "web-2"), fromPool)
	dep.wantCode("pool-full", dep.signPoolEnrolment("web-3", "web-3"), fromPool)
	dep.accept(dep.signPoolEnrolment("web-2", "web-2"), fromPool) // a full pool still renews
	dep.accept(dep.signRequest("alice", "web-deploy", "web-1"))
	dep.wantSameFromSnapshot()
}

func TestHostOutsideAPoolCannotUseANameReservedForThePool(t *testing.T) {
	dep := newPool(t)
	dep.wantCode("name-of-pool", dep.signEnrolment("web-9", "db"))
	for _, address := range []string{"web-9", "web-9.", "web-9:2222", "[web-9]:2222"} {
		token := bodyOf[statement.HostToken](dep.signToken("db3", "db", "dave"))
		token.Addresses = []string{address}
		dep.wantCode("name-of-pool", dep.signEnrolmentWith("db3", "db3", dep.sign(token, key("dave"))))
	}
	dep.accept(dep.signEnrolment("web-9.example.org", "db"))
}

func TestAnInstanceEnrolsOnlyUnderItsOwnNameAndKey(t *testing.T) {
	dep, cloud := newCloudPool(t)
	refuse := func(code broker.Code, token statement.HostToken, signer string) {
		t.Helper()
		dep.wantCode(code, dep.signEnrolmentWith(token.Name, "vm", dep.sign(token, key(signer))), fromPool)
	}
	refuse("sign-in-other-key", dep.draftCloudToken(cloud, brokertest.Claims{"aud": "pim-ssh"}), "vm")
	refuse("sign-in-other-key", dep.draftCloudToken(cloud, nil), "a broker that saw the token")
	refuse("sign-in-key-unknown", dep.draftCloudToken(brokertest.NewProvider(t, "cloud"), nil), "vm")
	refuse("sign-in-claim-differs", dep.draftCloudToken(cloud, brokertest.Claims{"sub": "ci"}), "vm")
	refuse("sign-in-over", dep.draftCloudToken(cloud, brokertest.Claims{"iat": int64(dep.now) - 120}), "vm")
	refuse("pool-other-instance", dep.draftCloudToken(cloud, brokertest.Claims{"vm": map[string]string{"arn": "i-2"}}), "vm")
	refuse("pool-instance-unfit", dep.draftCloudToken(cloud, brokertest.Claims{"vm": map[string]string{"arn": "i.example"}}), "vm")
	refuse("pool-instance-unfit", dep.draftCloudToken(cloud, brokertest.Claims{"vm": nil}), "vm")
	refuse("pool-other-machine", dep.draftPoolToken("web-i-1"), "pool")
	pipeline := dep.draftCloudToken(cloud, brokertest.Claims{"sub": "ci"})
	pipeline.Person = "deploy"
	refuse("pool-other-machine", pipeline, "vm")
	late := dep.draftCloudToken(cloud, nil)
	dep.now += 120
	refuse("pool-token-expired", late, "vm")

	token := dep.sign(dep.draftCloudToken(cloud, nil), key("vm"))
	dep.accept(dep.signEnrolmentWith("web-i-1", "vm", token), fromPool)
	dep.dropSilent("web-i-1")
	dep.accept(dep.signRevision(func(doc *policy.Document) { // the provider's key is gone
		doc.Issuers = map[statement.IssuerName]policy.Issuer{"cloud": {URL: cloud.Issuer().URL,
			Keys: brokertest.NewProvider(t, "cloud").Issuer().Keys}}
	}))
	dep.now += statement.Time(statement.Day)
	dep.accept(dep.signEnrolmentWith("web-i-1", "vm", token), fromPool)
}

func TestPoolHostKeepsItsStateWhenItRenewsItsEnrolmentOrRejoins(t *testing.T) {
	dep := newPool(t)
	dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
	first, _ := dep.state.Host("web-1")
	old := dep.signRefusalReport("web-1", 1)
	dep.accept(old)
	dep.accept(dep.signRefusalReport("web-1", 2))
	token := dep.sign(dep.draftPoolToken("web-1"), key("pool"))
	d, _ := dep.file(dep.signEnrolmentWith("web-1", "web-1", token), fromPool)
	wantKinds(t, d.Events, "HostRenewed")
	dep.wantSameFromSnapshot()

	wantKinds(t, dep.dropSilent("db1", "web-1", "web-1"), "HostDropped")
	dep.wantSameFromSnapshot()
	dep.wantCode("host-missing", dep.signRequest("alice", "web-deploy", "web-1"))
	dep.wantCode("token-used", dep.signEnrolmentWith("web-1", "thief", token), fromPool)
	dep.now += statement.Time(statement.Day)
	dep.wantCode("pool-token-expired", dep.signEnrolmentWith("web-1", "thief", token), fromPool)
	d, _ = dep.file(dep.signEnrolmentWith("web-1", "web-1", token), fromPool)
	wantKinds(t, d.Events, "HostRenewed")
	dep.wantSameFromSnapshot()

	if h, _ := dep.state.Host("web-1"); h.Index != first.Index || h.Sequence != 2 || h.Labels["tier"] != "web" {
		t.Errorf("after its return: index %d, report %d, labels %v", h.Index, h.Sequence, h.Labels)
	}
	dep.wantCode("report-number-passed", old)
}

func TestFirstTokenOfPoolHostCannotBeReusedAfterHostRenewsIt(t *testing.T) {
	dep := newPool(t)
	first := dep.sign(dep.draftPoolToken("web-1"), key("pool"))
	dep.accept(dep.signEnrolmentWith("web-1", "web-1", first), fromPool)
	for range 2 {
		dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
		dep.wantSameFromSnapshot()
		dep.dropSilent("web-1")
		dep.wantCode("token-used", dep.signEnrolmentWith("web-1", "thief", first), fromPool)
	}
	dep.accept(dep.signPoolRemoval("web-1", "web-1"))
	dep.wantCode("token-used", dep.signEnrolmentWith("web-1", "thief", first), fromPool)
	dep.wantSameFromSnapshot()
}

func (dep *deployment) signPoolRemoval(name statement.HostName, machine string) statement.Proof {
	return dep.sign(statement.Removal{Head: dep.head(statement.KindRemoval, "dave"), Name: name,
		Identity: publicKeyOf(machine + " identity"), Why: "compromised"}, key("dave"))
}

func TestHostThatLeftItsPoolCannotRejoinAfterOperatorRemovesIt(t *testing.T) {
	dep := newPool(t)
	token := dep.sign(dep.draftPoolToken("web-1"), key("pool"))
	dep.accept(dep.signEnrolmentWith("web-1", "web-1", token), fromPool)
	dep.dropSilent("web-1")
	if identity := dep.state.DroppedAs("web-1"); identity != publicKeyOf("web-1 identity") {
		t.Errorf("dropped as web-1: %s", identity)
	}
	dep.wantCode("removal-host-missing", dep.signPoolRemoval("web-2", "web-1"))
	dep.accept(dep.signPoolRemoval("web-1", "web-1"))
	dep.wantCode("host-removed", dep.signEnrolmentWith("web-1", "web-1", token), fromPool)
	dep.wantCode("host-removed", dep.signPoolEnrolment("web-1", "web-1"), fromPool)
	dep.wantSameFromSnapshot()
}

func TestLateRemovalOfSilentPoolHostDoesNotAffectNewHostWithSameName(t *testing.T) {
	dep := newPool(t)
	dep.accept(dep.signPoolEnrolment("web-1", "old"), fromPool)
	dep.dropSilent("web-1")
	late := dep.commands[len(dep.commands)-1]
	d, _ := dep.file(dep.signPoolEnrolment("web-1", "new"), fromPool)
	wantKinds(t, d.Events, "HostEnrolled")
	d, _ = dep.apply(late)
	wantKinds(t, d.Events)
	dep.wantCode("pool-name-taken", dep.signPoolEnrolment("web-1", "old"), fromPool)
}

func TestRevisionRemovesPoolHostsThatItNoLongerAdmits(t *testing.T) {
	for code, narrow := range map[broker.Code]func(*policy.Document){
		"pool-missing":         func(doc *policy.Document) { doc.Pools = nil },
		"pool-name-outside":    changePool(func(p *policy.Pool) { p.Names = "web-eu-*" }),
		"pool-address-outside": changePool(func(p *policy.Pool) { p.Networks = []string{"10.1.1.0/24"} }),
		"pool-key-unlisted":    changePool(func(p *policy.Pool) { p.Keys = []statement.Key{publicKeyOf("next pool key")} }),
	} {
		dep := newPool(t)
		token := dep.sign(dep.draftPoolToken("web-1"), key("pool"))
		dep.accept(dep.signEnrolmentWith("web-1", "web-1", token), fromPool)
		d, _ := dep.file(dep.signRevision(narrow))
		wantKinds(t, d.Events, "PolicyAdopted", "HostDropped")
		if why := d.Events[1].(*event.HostDropped).Why; why.Code != code {
			t.Errorf("dropped because %s, want %s", why, code)
		}
		dep.wantCode(code, dep.signEnrolmentWith("web-1", "web-1", token), fromPool)
		dep.accept(dep.signRevision(addPool)) // the stewards take their mistake back
		dep.accept(dep.signEnrolmentWith("web-1", "web-1", token), fromPool)
	}
}

func TestARevisionRelabelsTheHostsOfAPool(t *testing.T) {
	dep := newPool(t)
	dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
	d, _ := dep.file(dep.signRevision(changePool(func(p *policy.Pool) { p.Labels = map[string]string{"tier": "db"} })))
	wantKinds(t, d.Events, "PolicyAdopted")
	dep.wantCode("role-elsewhere", dep.signRequest("alice", "web-deploy", "web-1"))
	dep.accept(dep.signRequest("alice", "db-admin", "web-1"))
	dep.wantSameFromSnapshot()
}

func TestFormerPoolHostsAreForgottenAfterAWeekOrIfThereAreTooMany(t *testing.T) {
	dep := newPool(t)
	tokens := len(dep.state.tokens)
	for i := range maxDroppedHosts {
		name := fmt.Sprint("web-gone-", i)
		dep.state.putDropped(&droppedHost{Host: EnrolledHost{Name: statement.HostName(name)}, Identity: statement.Key(name),
			Token: statement.HashOf([]byte(name)), Index: uint64(min(i, 1)), At: dep.now})
	}
	dep.skipDigests = true
	dep.accept(dep.signPoolEnrolment("web-1", "web-1"), fromPool)
	dep.dropSilent("web-1")
	if s := dep.state; len(s.droppedHosts) != maxDroppedHosts || s.wasDropped("web-gone-0", "web-gone-0") {
		t.Errorf("%d dropped hosts are kept; want %d, without the oldest", len(s.droppedHosts), maxDroppedHosts)
	}
	dep.now = dep.now.Add(droppedHostKept + 1)
	dep.accept(dep.signRefusalReport("db1", 1))
	if s := dep.state; len(s.droppedHosts) > 0 || len(s.tokens) != tokens {
		t.Errorf("after a week: %d dropped hosts, %d tokens", len(s.droppedHosts), len(s.tokens))
	}
}

func TestPoolsAreRefusedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	dep.wantCode("rules-too-old", dep.signRevision(addPool))
	dep.wantCode("rules-too-old", dep.signPoolEnrolment("web-1", "web-1"), fromPool)
}
