package broker_test

import (
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// limitedEligibility holds the dated and active eligibility that one revision gives alice for db-admin.
type limitedEligibility struct{ dated, active []policy.Eligibility }

func (l limitedEligibility) apply(r *policy.Role) {
	r.Eligible = []policy.Name{"erin"}
	r.Dated = l.dated
	r.Active = l.active
}

// alice requests 1800 s on db1 and db2 under the first of the revisions, and bob approves at once.
func TestGrantWindowEndsWhenEligibilityEnds(t *testing.T) {
	const never = -1
	now := brokertest.Now()
	span := func(from, until statement.Time, hosts ...statement.HostName) policy.Eligibility {
		e := policy.Eligibility{Who: "alice", From: now + from}
		if until != never {
			e.Until = now + until
		}
		if hosts != nil {
			e.Hosts = &policy.Selector{Names: hosts}
		}
		return e
	}
	dated := func(e ...policy.Eligibility) limitedEligibility { return limitedEligibility{dated: e} }
	active := func(e ...policy.Eligibility) limitedEligibility { return limitedEligibility{active: e} }
	always := dated(span(-9, never))
	short := dated(span(0, 300))
	onDB1 := dated(span(0, 300, "db1"), span(0, 600, "db2"))
	for name, c := range map[string]struct {
		revisions    []limitedEligibility
		refusal      broker.Code    // by Prove, or on db1
		until, onDB1 statement.Time // after now
		earlier      int            // how many different earlier limits the grant carries
	}{
		"from this second on":     {[]limitedEligibility{dated(span(0, never))}, "", 1800, 1800, 0},
		"from the next second on": {[]limitedEligibility{dated(span(1, never))}, "not-eligible-then", 0, 0, 0},
		"until this second":       {[]limitedEligibility{dated(span(-9, 0))}, "not-eligible-then", 0, 0, 0},
		"the later of two ends":   {[]limitedEligibility{dated(span(-9, 600), span(0, 300))}, "", 600, 600, 0},
		"shorter on this host":    {[]limitedEligibility{onDB1}, "", 600, 300, 0},
		"for ever on this host":   {[]limitedEligibility{dated(span(-9, 300), span(0, never, "db1"))}, "", 1800, 1800, 0},
		"only on another host":    {[]limitedEligibility{dated(span(0, never, "db2"))}, "eligible-elsewhere", 1800, 1800, 0},
		"active for a while, and eligible for longer": {
			[]limitedEligibility{{dated: always.dated, active: short.dated}}, "", 300, 300, 0},

		"prolonged later":               {[]limitedEligibility{short, always}, "", 300, 300, 1},
		"active, and prolonged later":   {[]limitedEligibility{active(span(0, 300)), always}, "", 300, 300, 1},
		"prolonged later on this host":  {[]limitedEligibility{onDB1, always}, "", 600, 300, 1},
		"the same limit twice":          {[]limitedEligibility{short, short, always}, "", 300, 300, 1},
		"two limits":                    {[]limitedEligibility{short, dated(span(0, 600)), always}, "", 300, 300, 2},
		"a limit that returns":          {[]limitedEligibility{short, onDB1, short, always}, "", 300, 300, 2},
		"unlimited before":              {[]limitedEligibility{always, short}, "", 300, 300, 0},
		"not yet eligible before":       {[]limitedEligibility{dated(span(60, 90)), always}, "", 1800, 1800, 0},
		"limited only in the last one":  {[]limitedEligibility{short}, "", 300, 300, 0},
		"before only on the other host": {[]limitedEligibility{dated(span(0, 600, "db2")), always}, "", 600, 600, 1},
	} {
		dep := newDeployment(t)
		dep.now = now
		dep.revise(changeRole("db-admin", c.revisions[0].apply))
		p := dep.signRequest("alice", "db-admin", "db1", "db2")
		d := dep.dossier(p, dep.signApproval("bob", p))
		for _, revision := range c.revisions[1:] {
			dep.revise(changeRole("db-admin", revision.apply))
		}
		g, err := broker.Prove(dep.Chain, d)
		if err == nil {
			if g.Until != now+c.until || g.On(db1).Until != now+c.onDB1 || len(g.Earlier) != c.earlier {
				t.Errorf("%s: ends after %d s, on db1 after %d s; earlier: %v", name, g.Until-now, g.On(db1).Until-now,
					g.Earlier)
			}
			err = g.LiveOn(db1, now)
		}
		if codeOf(err) != c.refusal {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
	}
}

// alice signs the request and a certificate statement with these keys; nobody approves.
func TestRoleWithoutApprovalRequiresReasonAndSecurityKey(t *testing.T) {
	plain := key("alice")
	pin := brokertest.SecurityKey("alice")
	touch := pin.WithFlags(signtest.Presence)
	always := []policy.Eligibility{{Who: "alice"}}
	needsTouch := func(r *policy.Role) { r.PlainKey = false }
	needsPIN := func(r *policy.Role) { r.Factors.Ask = policy.SecurityKey }
	active := func(r *policy.Role) {
		r.PlainKey = false
		r.Factors.Ask = policy.SecurityKey
		r.Active = always
	}
	for name, c := range map[string]struct {
		version              int
		role                 func(*policy.Role)
		request, certificate ssh.Signer
		want                 broker.Code
	}{
		"a reason that is long enough": {3, func(r *policy.Role) { r.ReasonLeast = 6 }, plain, plain, ""},
		"a reason that is too short":   {3, func(r *policy.Role) { r.ReasonLeast = 7 }, plain, plain, "reason-too-short"},
		"no ticket":                    {3, func(r *policy.Role) { r.Ticket = "INC-1" }, plain, plain, "ticket-unfit"},
		"touched twice":                {3, needsTouch, touch, touch, ""},
		"a request without touch":      {3, needsTouch, plain, touch, "touch-missing"},
		"a new key without touch":      {3, needsTouch, touch, plain, "touch-missing-again"},
		"the PIN twice":                {3, needsPIN, pin, pin, ""},
		"a request without PIN":        {3, needsPIN, touch, pin, "security-key-missing-asked"},
		"a new key without PIN":        {3, needsPIN, pin, touch, "security-key-missing"},
		"an active user needs neither": {3, active, plain, plain, ""},
		"except in format 2":           {2, active, plain, plain, "security-key-missing"},
	} {
		dep := newDeployment(t)
		dep.revise(func(doc *policy.Document) {
			brokertest.AddSecurityKeys(doc, "alice")
			changeRole("web-deploy", c.role)(doc)
			doc.V = c.version
		})
		d := dep.dossier(dep.sign(dep.draftRequest("alice", "web-deploy", "web1"), c.request))
		d.Certificates = []statement.Proof{dep.sign(statement.Certificate{Grant: string(d.Stem().Grant()),
			Head: dep.head(statement.KindCertificate, "alice"), Key: publicKeyOf("alice desk")}, c.certificate)}
		if _, err := broker.Prove(dep.Chain, d); codeOf(err) != c.want {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestPreapprovedUserNeedsNoApprovalButStillNeedsSSOLogin(t *testing.T) {
	c := newCompany(t, func(r *policy.Role, _ *policy.Document) {
		r.Eligible = []policy.Name{"erin"}
		r.Active = []policy.Eligibility{{Who: "alice"}}
		r.SignIn = "corp"
	})
	c.wantRefused(c.dossier("alice"), "sign-in-missing")
	c.SignedIn("alice", c.Keys["alice"], c.corp.SignIn(c.Chain.Deployment(), "alice", c.Keys["alice"], nil))
	if g := c.prove(c.dossier("alice")); !g.Alarm {
		t.Error("the grant does not say that nobody approved it")
	}
}

func TestSSOLoginDoesNotReplaceSecurityKeyTouch(t *testing.T) {
	c := newCompany(t, func(r *policy.Role, doc *policy.Document) {
		brokertest.AddSecurityKeys(doc, "alice")
		r.Eligible = []policy.Name{"alice"}
		r.Approvals = policy.Approvals{None: true}
	})
	c.SignedIn("alice", c.Keys["alice"], c.corp.SignIn(c.Chain.Deployment(), "alice", c.Keys["alice"], nil))
	c.wantRefused(c.dossier("alice"), "touch-missing")
}

func TestScheduledGrantWithoutApproversNeedsMFAThatIsRecentAtItsStart(t *testing.T) {
	for _, approvers := range [][]statement.Person{nil, {"bob"}} {
		c := newCompany(t, func(r *policy.Role, _ *policy.Document) {
			r.Factors = policy.Factors{Ask: policy.SignInFactor, Fresh: 300}
			r.Trusts = []statement.IssuerName{"corp"}
			r.Emergency = approvers == nil
		})
		c.logIn("zoe@corp", "zoe", brokertest.Claims{"amr": "mfa"})
		d := broker.Dossier{Request: c.SignRequest("zoe@corp", "db-admin", "db1", 60, brokertest.Key(t),
			func(r *statement.Request) { r.At = r.Created + 3600 })}
		if approvers == nil {
			c.wantRefused(d, "sign-in-not-fresh")
			continue
		}
		d.Decisions = []statement.Proof{c.Approve("bob", d.Request, nil)}
		c.prove(d)
	}
}
