//go:build lab && slow

package lab

import (
	"encoding/base64"
	"maps"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

// ssoAttack is the setup for attacks on SSO: a real host, the attacker's broker, the identity provider corp, and the
// attacker's imitation of corp.
type ssoAttack struct {
	*attackedHost
	corp, imitation *brokertest.Provider
	keys            *hosttest.KeyServer
}

// TestHostRejectsSSOLoginForgedByBroker has the attacker of TestHostRejectsAccessForgedWithStolenBrokerKeys try to
// enter as zoe from the directory, or as the machine job. The role trusts the provider, so that nothing but the token
// stands in the way.
func TestHostRejectsSSOLoginForgedByBroker(t *testing.T) {
	parallel(t)
	a := ssoAttack{corp: brokertest.NewProvider(t, "corp"), imitation: brokertest.NewProvider(t, "corp")}
	a.keys = hosttest.NewKeyServer(t, a.corp)
	a.imitation.Key.ID = a.corp.Key.ID
	hosts := newPool([]string{"db1"})
	hosts.deployment = brokertest.New(t, a.addRoles)
	s := hosts.bareHostLab(t, anyHosts(1))
	s.Renew(t, "db1", "--new")
	s.enrol(t, "db1", map[string]string{"tier": "db"})
	s.root(t, "db1", "useradd -m -s /bin/bash zoe && pim-hostd enforce").Want(t, 0)
	a.attackedHost = (&attack{hostLab: s, broker: startCompromisedBroker(t, s)}).connect(t, "db1")

	t.Run("keys that the broker serves itself", a.ownKeys)
	a.restartWithPipeTo(t, a.keys.Address())
	t.Run("what the provider really signed opens", a.legitimateSSOLogin)
	t.Run("tokens", a.forgedTokens)
	t.Run("statements", a.forgedStatements)
	t.Run("and still opens", a.legitimateSSOLogin)
}

func (a ssoAttack) addRoles(doc *policy.Document) {
	b1 := doc.Brokers["b1"]
	b1.Address = labtest.Gateway + ":7443"
	doc.Brokers["b1"] = b1
	a.keys.AddTo(doc, a.corp)
	doc.Machines = map[statement.Person]policy.Machine{"job": {Issuer: "corp", Lasts: 3600,
		Claims: map[string]string{"repository_id": "42"}}}
	approved := doc.Roles["db-admin"]
	approved.Approvals.From = []policy.Name{"approvers", "corp:leads"}
	approved.Trusts = []statement.IssuerName{"corp"}
	alone := approved
	alone.Approvals = policy.Approvals{None: true}
	alone.Factors.Ask = policy.SignInFactor
	job := alone
	job.Eligible = []policy.Name{"job"}
	job.Factors = policy.Factors{}
	job.Sudo = nil
	doc.Roles["db-admin"] = approved
	doc.Roles["alone"] = alone
	doc.Roles["job"] = job
}

// restartWithPipeTo makes the broker forward the host's connections to the identity provider to address. It restarts the
// agent, to reset its rate limit on fetching keys.
func (a ssoAttack) restartWithPipeTo(t *testing.T, address string) {
	t.Helper()
	a.broker.PipeTo(address)
	a.run(t, "systemctl restart pim-hostd")
}

// zoesToken logs zoe in at an identity provider with a new key, and returns the key and her SSO token. more overrides
// the token's claims.
func (a ssoAttack) zoesToken(p *brokertest.Provider, more brokertest.Claims) (ssh.Signer, statement.SignIn) {
	key := brokertest.Key(a.deployment.T)
	claims := brokertest.Claims{"groups": "dba", "amr": "mfa"}
	maps.Copy(claims, more)
	return key, p.SignIn(a.deployment.Chain.Deployment(), "zoe", key, claims)
}

// alone returns zoe's grant proof for the role "alone", which needs no approval. key signs the request, and is also the
// key to be certified.
func (a ssoAttack) alone(key ssh.Signer, signIn statement.SignIn) broker.Dossier {
	a.deployment.SignedIn("zoe@corp", key, signIn)
	return a.deployment.Dossier("zoe@corp", "alone", "db1", 600, key)
}

// wantRefused delivers a grant proof, and checks that the host refuses it with the reason why. sudo must fail, and so
// must ssh with a certificate from the real CA.
func (a ssoAttack) wantRefused(t *testing.T, d broker.Dossier, key ssh.Signer, why string) {
	t.Helper()
	a.show(t, d)
	a.wantJournalLine(t, 0, string(d.Stem().Grant()), why)
	a.wantNothingStarts(t, d, "zoe", "postgres", forger.CertificateKey(t, a.deployment.Certificate(d, key, nil), key))
}

func (a ssoAttack) legitimateSSOLogin(t *testing.T) {
	key, signIn := a.zoesToken(a.corp, nil)
	d := a.alone(key, signIn)
	a.show(t, d)
	a.awaitGrant(t, d)
	a.wantLogin(t, "postgres", forger.CertificateKey(t, a.certificateOf(d, key), key))
	wait.Within(t, "zoe's sudo", timeout, func() bool { return strings.Contains(a.sudo(t, "zoe", "postgres"), "(postgres)") })
	d.Ended = &broker.Ended{How: broker.EndedByReturn, At: brokertest.Now()}
	a.show(t, d)
	a.awaitNothingLeft(t, d)
}

// certificateOf returns the certificate that a well-behaved broker, which has the identity provider's keys, would issue.
func (a ssoAttack) certificateOf(d broker.Dossier, key ssh.Signer) *ssh.Certificate {
	honest := *a.deployment
	from := honest.Chain.Current().Issuers["corp"].KeySource()
	honest.Chain = honest.Chain.WithKeys([]policy.KeySet{{From: from, Keys: a.corp.Issuer().Keys}})
	return honest.Certificate(d, key, nil)
}

func (a ssoAttack) ownKeys(t *testing.T) {
	for why, withTLS := range map[string]bool{"unknown authority": true, "HTTP response to HTTPS client": false} {
		a.restartWithPipeTo(t, a.attacker().ServeKeys(a.imitation, withTLS))
		key, signIn := a.zoesToken(a.imitation, nil)
		a.wantRefused(t, a.alone(key, signIn), key, "corp")
		a.wantJournalLine(t, 0, "cannot fetch an identity provider's keys", why)
	}
	if strings.Contains(a.read(t), "fetched an identity provider's keys") {
		t.Errorf("the host took the attacker's keys:\n%s", a.journal)
	}
}

func (a ssoAttack) forgedTokens(t *testing.T) {
	yesterday := int64(brokertest.Now().Add(-statement.Day))
	for name, one := range map[string]struct {
		claims brokertest.Claims
		why    string
	}{
		"for another audience":             {brokertest.Claims{"aud": "wiki"}, "has the claim aud"},
		"of another issuer":                {brokertest.Claims{"iss": "https://other.test"}, "has the claim iss"},
		"from a leaver's browser session":  {brokertest.Claims{"auth_time": yesterday}, "the SSO session of zoe@corp expired"},
		"without the role's second factor": {brokertest.Claims{"amr": "pwd"}, "an SSO login with MFA"},
		"with a listed user's account":     {brokertest.Claims{"preferred_username": "ALICE"}, "belongs to the system, a role"},
	} {
		t.Run(name, func(t *testing.T) {
			key, signIn := a.zoesToken(a.corp, one.claims)
			a.wantRefused(t, a.alone(key, signIn), key, one.why)
		})
	}
	t.Run("with a role's account", func(t *testing.T) {
		key, signIn := a.zoesToken(a.corp, brokertest.Claims{"preferred_username": "POSTGRES"})
		a.deployment.SignedIn("postgres@corp", key, signIn)
		a.wantRefused(t, a.deployment.Dossier("postgres@corp", "alone", "db1", 600, key), key, "names none that is usable")
	})
	key, genuine := a.zoesToken(a.corp, nil)
	claims := strings.Split(genuine.Token, ".")[1]
	t.Run("stolen, under another key", func(t *testing.T) {
		own := brokertest.Key(t)
		a.wantRefused(t, a.alone(own, genuine), own, "was not issued for key")
	})
	t.Run("with alg none", func(t *testing.T) {
		forged := genuine
		forged.Token = base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + claims + "."
		a.wantRefused(t, a.alone(key, forged), key, "must be RS256 or ES256")
	})
	t.Run("that names its own key and address", func(t *testing.T) {
		options := (&jose.SignerOptions{EmbedJWK: true}).WithHeader("jku", "https://"+a.attacker().ServeKeys(a.imitation, true))
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: a.imitation.Private}, options)
		if err != nil {
			t.Fatal(err)
		}
		payload, _ := base64.RawURLEncoding.DecodeString(claims)
		signed, _ := signer.Sign(payload)
		forged := genuine
		forged.Token, _ = signed.CompactSerialize()
		a.wantRefused(t, a.alone(key, forged), key, "corp")
	})
	t.Run("of a machine, which commits to no key", func(t *testing.T) {
		a.deployment.SignedIn("job", key, a.corp.MachineSignIn(a.deployment.Chain.Deployment(), key,
			brokertest.Claims{"repository_id": 42, "aud": "pim-ssh"}))
		a.wantRefused(t, a.deployment.Dossier("job", "job", "db1", 600, key), key, "was not issued for key")
	})
}

func (a ssoAttack) forgedStatements(t *testing.T) {
	d := a.deployment
	t.Run("dated back into the life of a leaver's token", func(t *testing.T) {
		then := brokertest.Now().Add(-2 * statement.Day)
		key, signIn := a.zoesToken(a.corp, brokertest.Claims{"iat": int64(then), "auth_time": int64(then)})
		d.SignedIn("zoe@corp", key, signIn)
		request := d.SignRequest("zoe@corp", "db-admin", "db1", 600, key, func(r *statement.Request) {
			r.Created = then
			r.NotAfter = then + 60
		})
		approved := broker.Dossier{Request: request, Decisions: []statement.Proof{d.Approve("bob", request, nil)}}
		a.wantRefused(t, approved, key, "an SSO session that it depends on expires")
	})
	t.Run("asked by sign-in, approved by the same human's listed key", func(t *testing.T) {
		listed := d.Keys["bob"]
		key, signIn := a.zoesToken(a.corp, brokertest.Claims{"sub": "id-bob"})
		d.SignedIn("bob", key, signIn)
		own := d.Dossier("bob", "db-admin", "db1", 600, key)
		d.SignedIn("bob", listed, statement.SignIn{})
		own.Decisions = []statement.Proof{d.Approve("bob", own.Request, nil)}
		a.wantRefused(t, own, key, "cannot approve or deny your own request")
	})
	t.Run("an approval under the attacker's token", func(t *testing.T) {
		key, signIn := a.zoesToken(a.corp, nil)
		d.SignedIn("zoe@corp", key, signIn)
		a.wantRefused(t, d.Dossier("zoe@corp", "db-admin", "db1", 600, key, d.Join(a.imitation, "lea", "leads")), key, "corp")
	})
	t.Run("another sign-in adds its key to an approved grant", func(t *testing.T) {
		key, signIn := a.zoesToken(a.corp, nil)
		d.SignedIn("zoe@corp", key, signIn)
		joined := d.Dossier("zoe@corp", "db-admin", "db1", 600, key, "bob")
		other, again := a.zoesToken(a.corp, nil)
		d.SignedIn("zoe@corp", other, again)
		public, _ := statement.KeyOf(other.PublicKey())
		joined.Certificates = []statement.Proof{d.Sign(statement.Certificate{Head: d.Head(statement.KindCertificate, "zoe@corp"),
			Grant: string(joined.Stem().Grant()), Key: public}, "zoe@corp")}
		a.wantRefused(t, joined, other, "only the key that requested")
	})
}
