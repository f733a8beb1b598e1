package fsm

import (
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func eligibleOnly(entries ...policy.Eligibility) func(*policy.Document, *policy.Role) {
	return func(_ *policy.Document, r *policy.Role) {
		r.Eligible = []policy.Name{"erin"}
		r.Dated = entries
	}
}

func TestEligibilityIsLimitedToItsDatesAndHosts(t *testing.T) {
	onDB1 := &policy.Selector{Names: []statement.HostName{"db1"}}
	onDB := &policy.Selector{Labels: map[string]string{"tier": "db"}}
	soon := startTime.Add(600)
	later := startTime.Add(1200)
	cases := map[string]struct {
		entries []policy.Eligibility
		hosts   []statement.HostName
		after   statement.Seconds // when alice asks
		at      statement.Seconds // when she wants it to begin; 0: at once
		why     string            // refused; "" opens
		until   map[statement.HostName]statement.Seconds
	}{
		"for ever, on some host": {[]policy.Eligibility{{Who: "alice", Hosts: onDB1}},
			[]statement.HostName{"db1"}, 0, 0, "", map[statement.HostName]statement.Seconds{"db1": 1800}},
		"by group": {[]policy.Eligibility{{Who: "engineers", Until: startTime.Add(7200)}},
			[]statement.HostName{"db1"}, 0, 0, "", map[statement.HostName]statement.Seconds{"db1": 1800}},
		"a host it does not name": {[]policy.Eligibility{{Who: "alice", Hosts: onDB1}},
			[]statement.HostName{"db1", "db2"}, 0, 0, "not eligible for role db-admin on host db2", nil},
		"a label that the host has": {[]policy.Eligibility{{Who: "alice", Hosts: onDB}},
			[]statement.HostName{"db1", "db2"}, 0, 0, "",
			map[statement.HostName]statement.Seconds{"db1": 1800, "db2": 1800}},
		"it has not begun": {[]policy.Eligibility{{Who: "alice", From: later}},
			[]statement.HostName{"db1"}, 0, 0, "not eligible for role db-admin", nil},
		"asked for a time when it has": {[]policy.Eligibility{{Who: "alice", From: soon}},
			[]statement.HostName{"db1"}, 0, 1200, "", map[statement.HostName]statement.Seconds{"db1": 3000}},
		"it is over": {[]policy.Eligibility{{Who: "alice", Until: soon}},
			[]statement.HostName{"db1"}, 660, 0, "not eligible for role db-admin", nil},
		"it ends in the middle": {[]policy.Eligibility{{Who: "alice", Until: later}},
			[]statement.HostName{"db1"}, 0, 0, "", map[statement.HostName]statement.Seconds{"db1": 1200}},
		"it ends earlier on one host": {[]policy.Eligibility{{Who: "alice", Until: soon, Hosts: onDB1},
			{Who: "alice", Until: later, Hosts: &policy.Selector{Names: []statement.HostName{"db2"}}}},
			[]statement.HostName{"db1", "db2"}, 0, 0, "",
			map[statement.HostName]statement.Seconds{"db1": 600, "db2": 1200}},
		"two of them, the later one counts": {[]policy.Eligibility{{Who: "alice", Until: soon},
			{Who: "engineers", Until: later}}, []statement.HostName{"db1"}, 0, 0, "",
			map[statement.HostName]statement.Seconds{"db1": 1200}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, eligibleOnly(c.entries...))
			dep.now += statement.Time(c.after)
			r := dep.draftRequest("alice", "db-admin", c.hosts...)
			if c.at != 0 {
				r.At = startTime.Add(c.at)
			}
			p := dep.sign(r, key("alice"))
			if c.why != "" {
				refuseBecause(t, dep, broker.Missing, p, c.why)
				return
			}
			opened := dep.fileAndApprove(p, "bob")
			for host, until := range c.until {
				if got := dep.livesUntil(opened, hostNamed(host)); got != startTime.Add(until) {
					t.Errorf("on %s it lives until %s, want %s", host, got, startTime.Add(until))
				}
			}
		})
	}
}

func refuseBecause(t *testing.T, dep *deployment, kind broker.Kind, p statement.Proof, why string,
	with ...func(*Command)) {
	t.Helper()
	if err := dep.refuse(kind, p, with...); !contains(err, why) {
		t.Errorf("refused: %v, want %q", err, why)
	}
}

// A compromised broker shows a grant whose eligibility is over or for other hosts. The host finds out by itself.
func TestThreat_AHostChecksEligibilityByItsOwnClockAndLabels(t *testing.T) {
	dep := newDeploymentWith(t, eligibleOnly(policy.Eligibility{Who: "alice", Until: startTime.Add(600),
		Hosts: &policy.Selector{Labels: map[string]string{"tier": "db"}}}))
	r := dep.fileAndApprove(dep.signRequest("alice", "db-admin", "db1"), "bob")
	if _, err := checkOnHost(dep.chain, r.Dossier, hostNamed("db1"), startTime.Add(599)); err != nil {
		t.Fatal(err)
	}
	if _, err := checkOnHost(dep.chain, r.Dossier, hostNamed("db1"), startTime.Add(600)); err == nil {
		t.Error("it outlives alice's eligibility")
	}
	stripped := broker.Host{Name: "db1", Labels: map[string]string{"tier": "web"}}
	if _, err := checkOnHost(dep.chain, r.Dossier, stripped, startTime); err == nil {
		t.Error("a host without the label opens it")
	}
	late := dep.sign(func() statement.Decision {
		d := dep.draftDecision("carol", statement.Approve, r.Dossier.Request)
		d.Created = startTime.Add(700)
		d.NotAfter = startTime.Add(900)
		return d
	}(), key("carol"))
	d := broker.Dossier{Request: r.Dossier.Request, Decisions: []statement.Proof{late}}
	if _, err := broker.Prove(dep.chain, d); broker.KindOf(err) != broker.Missing {
		t.Errorf("approved after the eligibility's end: %v", err)
	}
}

func TestRequestMustHaveTheReasonAndTicketThatItsRoleRequires(t *testing.T) {
	cases := map[string]struct {
		role   func(*policy.Role)
		change func(*statement.Request)
		why    string
	}{
		"a reason that is too short": {func(r *policy.Role) { r.ReasonLeast = 19 }, func(*statement.Request) {},
			"role db-admin requires a reason of at least 19 characters; this one has 18"},
		"a reason of the least": {func(r *policy.Role) { r.ReasonLeast = 18 }, func(*statement.Request) {}, ""},
		"letters count, not bytes": {func(r *policy.Role) { r.ReasonLeast = 5 }, func(r *statement.Request) {
			r.Reason = "äöüß"
		}, "characters; this one has 4"},
		"no ticket": {func(r *policy.Role) { r.Ticket = "INC-[0-9]+" }, func(*statement.Request) {},
			`ticket "" does not match`},
		"no ticket where any would do": {func(r *policy.Role) { r.Ticket = ".*" }, func(*statement.Request) {},
			`ticket "" does not match`},
		"a ticket that fits": {func(r *policy.Role) { r.Ticket = "INC-[0-9]+" }, func(r *statement.Request) {
			r.Ticket = "INC-42"
		}, ""},
		"a ticket that only begins so": {func(r *policy.Role) { r.Ticket = "INC-[0-9]+" }, func(r *statement.Request) {
			r.Ticket = "INC-42x"
		}, `ticket "INC-42x"`},
		"a ticket that only ends so": {func(r *policy.Role) { r.Ticket = "A|INC-[0-9]+" },
			func(r *statement.Request) { r.Ticket = "xINC-42" }, `ticket "xINC-42"`},
		"the first of two alternatives": {func(r *policy.Role) { r.Ticket = "A|INC-[0-9]+" },
			func(r *statement.Request) { r.Ticket = "A" }, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) { c.role(r) })
			p := dep.signRequestWith(c.change)
			if c.why == "" {
				dep.accept(p)
				return
			}
			refuseBecause(t, dep, broker.Denied, p, c.why)
			bob := dep.signApproval("bob", p) // and no judge takes it, whoever shows it
			if _, err := broker.Prove(dep.chain, broker.Dossier{Request: p,
				Decisions: []statement.Proof{bob}}); !contains(err, c.why) {
				t.Errorf("a host says %v", err)
			}
		})
	}
}

// Each flag is wrong once, in each place where a security key must sign.
func TestThreat_SecurityKeyMFARequiresUserVerification(t *testing.T) {
	keys := map[statement.Person]signtest.SecurityKey{"alice": signtest.SecurityEd25519("alice sk"),
		"bob": signtest.SecurityECDSA("bob sk"), "carol": signtest.SecurityEd25519("carol sk")}
	begin := func(t *testing.T) *deployment {
		return newDeploymentWith(t, func(doc *policy.Document, r *policy.Role) {
			for person, sk := range keys {
				entry := doc.People[person]
				entry.Keys = append(append([]statement.Key{}, entry.Keys...), signtest.Public(sk))
				doc.People[person] = entry
			}
			r.Factors = policy.Factors{Ask: policy.SecurityKey, Approve: policy.SecurityKey}
		})
	}
	sound := func(dep *deployment) (request, yes statement.Proof) {
		request = dep.sign(dep.draftRequest("alice", "db-admin", "db1"), keys["alice"])
		return request, dep.sign(dep.draftDecision("bob", statement.Approve, request), keys["bob"])
	}
	dep := begin(t)
	request, yes := sound(dep)
	dep.accept(request)
	dep.accept(yes)
	dossier := dep.requestOf(request).Dossier
	for name, signer := range map[string]ssh.Signer{
		"a plain key":             key("alice"),
		"a touch and no verified": keys["alice"].WithFlags(signtest.Presence),
	} {
		t.Run("the request by "+name, func(t *testing.T) {
			dep := begin(t)
			p := dep.sign(dep.draftRequest("alice", "db-admin", "db1"), signer)
			refuseBecause(t, dep, broker.Denied, p, "must be signed by a security key with user verification")
			yes := dep.sign(dep.draftDecision("bob", statement.Approve, p), keys["bob"])
			if _, err := broker.Prove(dep.chain, broker.Dossier{Request: p,
				Decisions: []statement.Proof{yes}}); broker.KindOf(err) != broker.Denied {
				t.Errorf("a host says %v", err)
			}
		})
		t.Run("one more key by "+name, func(t *testing.T) {
			c := statement.Certificate{Head: dep.head(statement.KindCertificate, "alice"),
				Grant: string(dep.requestOf(request).Grant.ID), Key: publicKeyOf("thief")}
			refuseBecause(t, dep, broker.Denied, dep.sign(c, signer), "must be signed by a security key")
			d := dossier
			d.Certificates = []statement.Proof{dep.sign(c, signer)}
			if _, err := broker.Prove(dep.chain, d); broker.KindOf(err) != broker.Denied {
				t.Errorf("a host says %v", err)
			}
		})
	}
	for name, signer := range map[string]ssh.Signer{"a plain key": key("bob"),
		"a touch and no verified": keys["bob"].WithFlags(signtest.Presence)} {
		t.Run("the approval by "+name, func(t *testing.T) {
			dep := begin(t)
			request, _ := sound(dep)
			dep.accept(request)
			weak := dep.sign(dep.draftDecision("bob", statement.Approve, request), signer)
			refuseBecause(t, dep, broker.Denied, weak, "must be signed by a security key")
			if _, err := broker.Prove(dep.chain, broker.Dossier{Request: request,
				Decisions: []statement.Proof{weak}}); broker.KindOf(err) != broker.Denied {
				t.Errorf("a host says %v", err)
			}
			// taking away needs no second factor
			dep.accept(dep.sign(dep.draftDecision("bob", statement.Deny, request), key("bob")))
		})
	}
	if _, err := statement.Sign(dep.draftRequest("alice", "db-admin", "db1"),
		keys["alice"].WithFlags(signtest.Verification)); err == nil {
		t.Error("a signature without touch is a signature")
	}
}

func TestThreat_ARoleWithoutApprovalNeedsASecurityKey(t *testing.T) {
	sk := signtest.SecurityEd25519("alice sk")
	dep := newDeploymentWith(t, func(doc *policy.Document, _ *policy.Role) {
		entry := doc.People["alice"]
		entry.Keys = append(append([]statement.Key{}, entry.Keys...), signtest.Public(sk))
		doc.People["alice"] = entry
		doc.V = 2
		changeRole("web-deploy", func(r *policy.Role) { r.PlainKey = false })(doc)
	})
	plain := dep.signRequest("alice", "web-deploy", "web1")
	refuseBecause(t, dep, broker.Denied, plain, "is granted without approval, so a security key must sign the request")
	if _, err := checkOnHost(dep.chain, broker.Dossier{Request: plain}, hostNamed("web1"),
		dep.now); broker.KindOf(err) != broker.Denied {
		t.Errorf("a host says %v", err)
	}
	touched := dep.sign(dep.draftRequest("alice", "web-deploy", "web1"), sk.WithFlags(signtest.Presence))
	dep.accept(touched)
	g, err := checkOnHost(dep.chain, dep.requestOf(touched).Dossier, hostNamed("web1"), dep.now)
	if err != nil || !g.Alarm {
		t.Errorf("%+v: %v", g, err)
	}
}

// The stewards approved it beforehand, for exactly the hosts and dates in the policy.
func TestPreapprovedUserNeedsNoApprovalWithinAssignedHostsAndDates(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Active = []policy.Eligibility{{Who: "alice", Until: startTime.Add(3600),
			Hosts: &policy.Selector{Names: []statement.HostName{"db1"}}}}
		r.Factors = policy.Factors{Ask: policy.TOTP}
	})
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	if r := dep.requestOf(p); r.Grant == nil || !r.Grant.Alarm {
		t.Fatalf("%+v", r.Grant)
	}
	if r := dep.requestOf(p); dep.livesUntil(r, hostNamed("db1")) != dep.now.Add(1800) {
		t.Error("it is not as long as she asked")
	}
	dep.now = startTime.Add(3000)
	late := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(late) // she is eligible for longer, but nobody approved that
	if until := dep.livesUntil(dep.requestOf(late), hostNamed("db1")); until != startTime.Add(3600) {
		t.Errorf("it outlives the assignment: until %s", until)
	}
	// not all of it was approved beforehand
	refuseBecause(t, dep, broker.Denied, dep.signRequest("alice", "db-admin", "db1", "db2"),
		"has not enrolled TOTP")
	refuseBecause(t, dep, broker.Denied, dep.signRequest("erin", "db-admin", "db1"), "has not enrolled TOTP")
	dep.now = startTime.Add(3601)
	// eligible, and no longer active
	refuseBecause(t, dep, broker.Denied, dep.signRequest("alice", "db-admin", "db1"), "has not enrolled TOTP")
}

func contains(err error, why string) bool {
	return err != nil && strings.Contains(err.Error(), why)
}
