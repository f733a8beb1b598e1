package fsm

import (
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// signRequestWithCode signs a request that includes a TOTP code.
func (dep *deployment) signRequestWithCode(person statement.Person, role statement.RoleName, code string,
	hosts ...statement.HostName) statement.Proof {
	dep.t.Helper()
	r := dep.draftRequest(person, role, hosts...)
	r.Code = code
	return dep.sign(r, key(string(person)))
}

// signFactor signs a user's enrolment of a new TOTP seed. The seed is a placeholder, because this package never
// decrypts it.
func (dep *deployment) signFactor(person statement.Person, first, old string) statement.Proof {
	dep.t.Helper()
	return dep.signSealedSeed(person, "sealed to brokers", first, old)
}

// signSeed is like signFactor, but the caller supplies the encrypted seed.
func (dep *deployment) signSeed(person statement.Person, sealed, old string) statement.Proof {
	dep.t.Helper()
	return dep.signSealedSeed(person, sealed, "123456", old)
}

func (dep *deployment) signSealedSeed(person statement.Person, sealed, first, old string) statement.Proof {
	dep.t.Helper()
	return dep.sign(statement.Factor{
		Head: dep.head(statement.KindFactor, person), Action: statement.EnrolFactor, Sealed: []byte(sealed),
		First: first, Code: old,
	}, key(string(person)))
}

func (dep *deployment) signFactorReset(operator, of statement.Person) statement.Proof {
	dep.t.Helper()
	return dep.sign(statement.Factor{
		Head: dep.head(statement.KindFactor, operator), Action: statement.ResetFactor, Of: of, Reason: "lost the phone",
	}, key(string(operator)))
}

func (dep *deployment) signReview(person statement.Person, request statement.Proof) statement.Proof {
	dep.t.Helper()
	return dep.sign(statement.Review{
		Head: dep.head(statement.KindReview, person), Grant: string(broker.StemOf(request.Hash()).Grant()),
		Reason: "looked at what was done",
	}, key(string(person)))
}

func (dep *deployment) signRenewal(person statement.Person, role statement.RoleName,
	until statement.Time) statement.Proof {
	dep.t.Helper()
	return dep.sign(statement.Renewal{
		Head: dep.head(statement.KindRenewal, person), Role: role, Until: until, Reason: "the migration goes on",
	}, key(string(person)))
}

// newDeploymentWith returns a deployment with four brokers, after change has edited the policy and its role db-admin.
// web-deploy still accepts a plain key.
func newDeploymentWith(t tester, change func(doc *policy.Document, r *policy.Role)) *deployment {
	t.Helper()
	dep := newFourBrokers(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		changeRole("web-deploy", func(r *policy.Role) { r.PlainKey = true })(doc)
		changeRole("db-admin", func(r *policy.Role) { change(doc, r) })(doc)
	}))
	if v := dep.state.Chain().Current().V; v != 2 {
		t.Fatalf("a document of version %d", v)
	}
	return dep
}

// signRequestWith signs alice's request for db-admin on db1, after change has edited it.
func (dep *deployment) signRequestWith(change func(r *statement.Request)) statement.Proof {
	dep.t.Helper()
	r := dep.draftRequest("alice", "db-admin", "db1")
	change(&r)
	return dep.sign(r, key("alice"))
}

// fileAndApprove files a request and approvals, and returns the request.
func (dep *deployment) fileAndApprove(p statement.Proof, approvers ...statement.Person) Request {
	dep.t.Helper()
	dep.accept(p)
	for _, person := range approvers {
		dep.accept(dep.signApproval(person, p))
	}
	return dep.requestOf(p)
}

// hostNamed returns the name and labels of one of the deployment's hosts.
func hostNamed(name statement.HostName) broker.Host {
	tier := "db"
	if name == "web1" {
		tier = "web"
	}
	return broker.Host{Name: name, Labels: map[string]string{"tier": tier}}
}

// livesUntil returns the time at which a request's grant stops being live on a host. It checks each minute of the next
// five hours.
func (dep *deployment) livesUntil(r Request, h broker.Host) statement.Time {
	dep.t.Helper()
	last := statement.Time(0)
	for now := dep.now; now <= dep.now.Add(5*3600); now += 60 {
		if _, err := checkOnHost(dep.chain, r.Dossier, h, now); err == nil {
			last = now + 60
		}
	}
	return last
}

var db1 = broker.Host{Name: "db1", Labels: map[string]string{"tier": "db"}}

func (dep *deployment) dossier(request statement.Proof, decisions ...statement.Proof) broker.Dossier {
	return broker.Dossier{Request: request, Decisions: decisions}
}

// signEditedDecision signs a changed decision with any key.
func (dep *deployment) signEditedDecision(signer ssh.Signer, d statement.Decision,
	change func(*statement.Decision)) statement.Proof {
	dep.t.Helper()
	change(&d)
	return dep.sign(d, signer)
}

// signEditedRequest signs a changed request with any key.
func (dep *deployment) signEditedRequest(signer ssh.Signer, r statement.Request,
	change func(*statement.Request)) statement.Proof {
	dep.t.Helper()
	change(&r)
	return dep.sign(r, signer)
}

// checkOnHost verifies a grant proof as a host's agent does at the given time, and returns the grant.
func checkOnHost(c policy.Chain, d broker.Dossier, h broker.Host, now statement.Time) (broker.Grant, error) {
	g, err := broker.Prove(c, d)
	if err != nil {
		return broker.Grant{}, err
	}
	g = g.On(h)
	return g, g.LiveOn(h, now)
}
