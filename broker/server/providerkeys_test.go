package server

import (
	"errors"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestProviderKeyRotationIsPickedUpAtOnceAndAudited(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	before := d.logIn("zoe@corp", "id-zoe", "dba")
	before.granted()
	d.mustSubmit(before.requests())
	d.corp.Rotate(t)
	_, err := d.logIn("max@corp", "id-max").Whoami(t.Context())
	d.must(err)
	d.corp.Rotate(t)
	d.corp.Withdraw()
	d.startJob().granted()
	d.mustRefuse(before.requests(), broker.Denied)
	d.blockSubject("zoe@corp", "id-zoe")

	d.corp.Down()
	leaves, _, err := d.node.Events(0, 1000)
	d.must(err)
	auditor, _ := verifylog.NewReplayAfter(nil, brokertest.Now())
	for _, leaf := range leaves {
		_, err := auditor.Take(leaf)
		d.must(err)
	}
	d.must(d.node.ReadLinearizable(t.Context(), func(state *fsm.State) {
		if auditor.State().Digest() != state.Digest() || auditor.Counts().Grants != 2 {
			t.Errorf("the record alone gives another state: %+v", auditor.Counts())
		}
	}))
}

func TestProviderKeysAreFetchedHourlyAndLoggedOnlyIfChanged(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	for hour, recorded := range []uint64{0, 1} {
		before := d.events()
		if recorded > 0 {
			d.corp.Rotate(t)
		}
		d.clockAhead.Add(keysFetchEvery)
		d.awaitFetches(hour + 2)
		if d.events() != before+recorded {
			t.Errorf("%d events, want %d", d.events()-before, recorded)
		}
	}
}

func TestThreat_TokensWithUnknownKeysCannotFloodIdentityProvider(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	events := d.events()
	genuine := d.corp
	forger := issuertest.New(t)
	d.corp = forger
	forger.URL = genuine.URL
	old := d.logInWith("deploy", "aud", issuertest.Claims{"repository_id": "42", "iat": int64(brokertest.Now() - 600)})
	d.mustRefuse(old.requests(), broker.Denied)
	if genuine.Fetches() != 1 {
		t.Error("a token from before the last fetch causes another")
	}
	for range 3 * keysAskedBurst {
		if _, err := d.clientOf("").Submit(t.Context(), d.startJob().requests()); err == nil {
			t.Fatal("a forged token is taken")
		}
	}
	if genuine.Fetches() != 1+keysAskedBurst || d.events() != events {
		t.Errorf("%d fetches, %d events", genuine.Fetches(), d.events()-events)
	}
	d.corp = genuine
	d.corp.Rotate(t)
	d.mustRefuseWith(d.startJob().requests(), "again for at least a minute")
	d.clockAhead.Store(int64(keysAskedEvery.Seconds()))
	d.server.providers.waiters.Store(maxKeysWaiters)
	d.mustRefuseWith(d.startJob().requests(), "too many SSO logins are waiting")
	d.server.providers.waiters.Store(0)
	d.mustSubmit(d.startJob().requests())
}

func TestOnlyTokensWithUnknownSigningKeysFailWhileProviderIsDown(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	known := d.logIn("zoe@corp", "id-zoe", "dba")
	d.corp.Rotate(t)
	unknown := d.logIn("max@corp", "id-max", "dba")
	d.corp.Down()
	_, filing := unknown.Submit(t.Context(), unknown.requests())
	_, reading := unknown.Whoami(t.Context())
	for _, err := range []error{filing, reading} {
		if !errors.Is(err, api.ErrProvider) || broker.KindOf(err) != broker.Unavailable ||
			!strings.HasPrefix(err.Error(), "the identity provider corp is down") {
			t.Errorf("got %v", err)
		}
	}
	known.granted()
	d.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	failing := func() bool { return d.server.FailingIssuers()[statement.IssuerName("corp")] }
	if !failing() {
		t.Error("the metric shows nothing")
	}
	d.corp.Up()
	d.mustSubmit(unknown.requests())
	if failing() {
		t.Error("the metric stays")
	}
}

func TestPoolHostNeedsItsIdentityProviderOnlyToEnrolWithANewToken(t *testing.T) {
	t.Parallel()
	d := newDirectoryBroker(t)
	d.revise(func(doc *policy.Document) {
		doc.Machines = map[statement.Person]policy.Machine{"deploy": doc.Machines["deploy"],
			"vm": {Issuer: "corp", Lasts: 600, Claims: map[string]string{"sub": "vm"}}}
		doc.Pools = map[statement.PoolName]policy.Pool{"vms": {Names: "vm-*", Networks: []string{"127.0.0.0/8"},
			Labels: map[string]string{"tier": "web"}, Most: 2, Silence: 600, By: "vm", Instance: "id"}}
	})
	d.corp.Rotate(t)
	vm := d.logInWith("vm", "aud", issuertest.Claims{"sub": "vm", "id": "1"})
	secret, once := brokertest.PrivateKey(t)
	token := brokertest.TokenFile{Secret: secret, Token: vm.sign(statement.HostToken{Head: vm.headOf(statement.KindHostToken),
		Pool: "vms", Name: "vm-1", Addresses: []string{"127.0.0.1"}, Key: signtest.Public(once), Expires: vm.head.Created + 300})}
	identity := brokertest.Key(t)
	enrolment := func() statement.Proof {
		body, signers := d.deployment.DraftEnrolment(token, "vm-1", identity)
		p, err := statement.Sign(body, signers...)
		d.must(err)
		return p
	}
	d.mustSubmit(enrolment())
	d.corp.Rotate(t)
	d.corp.Withdraw()
	d.mustSubmit(d.startJob().requests())
	d.corp.Down()
	_, err := d.node.Propose(t.Context(),
		fsm.DropSilent([]event.PoolHost{{Host: "vm-1", Identity: signtest.Public(identity)}}, brokertest.Now()))
	d.must(err)
	if before := d.events(); d.mustSubmit(enrolment()).Index != before {
		t.Error("the host was not dropped, or did not return")
	}
}
