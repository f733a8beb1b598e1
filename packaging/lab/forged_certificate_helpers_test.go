//go:build lab

package lab

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/packaging/lab/forger"
)

// forgedCertificate describes a certificate that a compromised CA issues while alice has an active grant.
type forgedCertificate struct {
	sentence string
	account  string // the account to log in to; postgres if empty
	edit     func(*ssh.Certificate)
	ca       func(p liveGrants) ssh.Signer // the key that signs it; the real CA if nil
	key      func(p liveGrants) ssh.Signer // the key that it certifies; the one in alice's request if nil
	why      string                        // the reason for the refusal in the host's journal
}

// liveGrants holds alice's two active grants on a host, and the keys that her requests name.
type liveGrants struct {
	*attackedHost
	db, root       broker.Dossier
	dbKey, rootKey ssh.Signer
}

func principals(names ...string) func(*ssh.Certificate) {
	return func(c *ssh.Certificate) { c.ValidPrincipals = names }
}

func option(name, value string) func(*ssh.Certificate) {
	return func(c *ssh.Certificate) { c.CriticalOptions = map[string]string{name: value} }
}

func extension(name, value string) func(*ssh.Certificate) {
	return func(c *ssh.Certificate) { c.Extensions[name] = value }
}

// unnamedKey returns a new key, which no signed message names.
func unnamedKey(p liveGrants) ssh.Signer { return brokertest.Key(p.deployment.T) }

var forgedCertificates = []forgedCertificate{
	{sentence: "for a key that alice never named", key: unnamedKey, why: "which the grant's holder did not name"},
	{sentence: "for alice's own login key, which she did not name", key: func(p liveGrants) ssh.Signer {
		return p.deployment.Keys["alice"]
	}, why: "which the grant's holder did not name"},
	{sentence: "for the key of her other grant", key: func(p liveGrants) ssh.Signer { return p.rootKey },
		why: "which the grant's holder did not name"},
	{sentence: "with principal root", edit: principals("root"), why: "is not a grant"},
	{sentence: "with principal alice", edit: principals("alice"), why: "is not a grant"},
	{sentence: "with principal breakglass", edit: principals("breakglass"), why: "is not a grant"},
	{sentence: "with principal postgres, the account itself", edit: principals("postgres"), why: "is not a grant"},
	{sentence: "with the grant's principal and root", edit: func(c *ssh.Certificate) {
		c.ValidPrincipals = append(c.ValidPrincipals, "root")
	}, why: "certificate has 2 principals"},
	{sentence: "with the grant's principal twice", edit: func(c *ssh.Certificate) {
		c.ValidPrincipals = append(c.ValidPrincipals, c.ValidPrincipals[0])
	}, why: "certificate has 2 principals"},
	{sentence: "with no principal", edit: principals(), why: "certificate has 0 principals"},
	{sentence: "with an empty principal", edit: principals(""), why: "is not a grant"},
	{sentence: "with a list of principals in one", edit: func(c *ssh.Certificate) { c.ValidPrincipals[0] += ",root" },
		why: "is not a grant"},
	{sentence: "with a principal of a grant that never was", edit: principals("pim-g-aaaaaaaaaaaaaaaaaaaaaaaaaa"),
		why: "is not known to this host"},
	{sentence: "with force-command", edit: option("force-command", "/bin/sh"), why: "carries critical options"},
	{sentence: "with source-address", edit: option("source-address", "10.77.0.0/24"), why: "carries critical options"},
	{sentence: "with verify-required", edit: option("verify-required", ""), why: "carries critical options"},
	{sentence: "with permit-port-forwarding", edit: extension("permit-port-forwarding", ""),
		why: "carries extensions beyond permit-pty"},
	{sentence: "with permit-agent-forwarding", edit: extension("permit-agent-forwarding", ""),
		why: "carries extensions beyond permit-pty"},
	{sentence: "with permit-X11-forwarding", edit: extension("permit-X11-forwarding", ""),
		why: "carries extensions beyond permit-pty"},
	{sentence: "with permit-user-rc", edit: extension("permit-user-rc", ""),
		why: "carries extensions beyond permit-pty"},
	{sentence: "with no-touch-required", edit: extension("no-touch-required", ""),
		why: "carries extensions beyond permit-pty"},
	{sentence: "with an extension of its own", edit: extension("sudo@pim-ssh", "ALL"),
		why: "carries extensions beyond permit-pty"},
	{sentence: "of the host type", edit: func(c *ssh.Certificate) { c.CertType = ssh.HostCert },
		why: "expected a user certificate"},
	{sentence: "valid beyond the window", edit: func(c *ssh.Certificate) { c.ValidBefore++ },
		why: "valid outside the window"},
	{sentence: "valid for ever", edit: func(c *ssh.Certificate) {
		c.ValidAfter = 0
		c.ValidBefore = ssh.CertTimeInfinity
	}, why: "valid outside the window"},
	{sentence: "valid from before the window", edit: func(c *ssh.Certificate) {
		c.ValidAfter--
	}, why: "valid outside the window"},
	{sentence: "expired within the window", edit: func(c *ssh.Certificate) { c.ValidBefore = c.ValidAfter + 1 },
		why: "certificate: expired at"},
	{sentence: "by a foreign CA", ca: func(p liveGrants) ssh.Signer { return brokertest.Key(p.deployment.T) },
		why: "Failed publickey for postgres"},
	{sentence: "by the broker's identity key", ca: func(p liveGrants) ssh.Signer { return p.deployment.BrokerSigner() },
		why: "Failed publickey for postgres"},
	{sentence: "by the very key it is for", ca: func(p liveGrants) ssh.Signer {
		return p.dbKey
	}, why: "Failed publickey for postgres"},
	{sentence: "by a certificate of the CA's", ca: certificateAsKey, why: "invalid certificate signing key"},
	{sentence: "of db-admin, to enter root", account: "root", why: "does not allow logging in as"},
	{sentence: "with principal root, to enter root", account: "root", edit: principals("root"), why: "is not a grant"},
	{sentence: "for a key that alice never named, to enter root", account: "root", key: unnamedKey,
		why: "does not allow logging in as"},
	{sentence: "by a foreign CA, to enter root", account: "root", edit: principals("root"),
		ca: func(p liveGrants) ssh.Signer { return brokertest.Key(p.deployment.T) }, why: "Failed publickey for root"},
}

// certificateAsKey returns a signer whose key is itself a certificate from the real CA, for use as a second-level CA.
func certificateAsKey(p liveGrants) ssh.Signer {
	key := brokertest.Key(p.deployment.T)
	return forger.CertificateKey(p.deployment.T, p.deployment.Certificate(p.db, key, nil), key)
}

// certificates tries a sample of the forged certificates while alice has two active grants. Her legitimate certificates
// must work before and after.
func (g *attackedHost) certificates(t *testing.T) {
	p := liveGrants{attackedHost: g, dbKey: brokertest.Key(t), rootKey: brokertest.Key(t)}
	p.db = g.deployment.Dossier("alice", "db-admin", hostName(g.host), 600, p.dbKey, "bob")
	p.root = g.deployment.Dossier("alice", "root", hostName(g.host), 600, p.rootKey, "bob", "carol")
	g.show(t, p.db, p.root)
	g.awaitGrant(t, p.db)
	g.awaitGrant(t, p.root)
	enter := func() {
		g.wantLogin(t, "postgres", forger.CertificateKey(t, g.deployment.Certificate(p.db, p.dbKey, nil), p.dbKey))
		g.wantLogin(t, "root", forger.CertificateKey(t, g.deployment.Certificate(p.root, p.rootKey, nil), p.rootKey))
	}
	enter()
	until(g.grantOf(t, p.db).From, time.Second) // one of the forged certificates expires at that time
	for _, c := range sampleRows(t, forgedCertificates, func(c forgedCertificate) string { return c.why }) {
		t.Run(c.sentence, func(t *testing.T) { p.try(t, c) })
	}
	t.Run("the plain key that alice named, and no certificate", func(t *testing.T) {
		since := g.journalEnd(t)
		g.wantNoLogin(t, "postgres", p.dbKey)
		g.wantJournal(t, since, "Failed publickey for postgres")
	})
	g.root(t, g.host, "id breakglass >/dev/null 2>&1 || useradd -m -s /bin/bash breakglass").Want(t, 0)
	for _, account := range sampleRows(t, []string{"alice", "breakglass", "mallory"}, func(string) string {
		return ""
	}) {
		t.Run("every certificate, to enter "+account+", which no role governs", func(t *testing.T) {
			p.wantNoCertificateLogin(t, account)
		})
	}
	enter()
	g.end(t, p.db, p.root)
}

func (p liveGrants) try(t *testing.T, c forgedCertificate) {
	key := p.dbKey
	ca := p.deployment.CA
	account := c.account
	if c.key != nil {
		key = c.key(p)
	}
	if c.ca != nil {
		ca = c.ca(p)
	}
	if account == "" {
		account = "postgres"
	}
	since := p.journalEnd(t)
	p.wantNoLogin(t, account, forger.CertificateKey(t, p.attacker().CertificateSignedBy(ca, p.db, key, c.edit), key))
	p.wantJournal(t, since, c.why)
}

// wantNoCertificateLogin offers certificates with various principals to an account that does not trust the CA. sshd
// itself must refuse, and log the certificate and its CA.
func (p liveGrants) wantNoCertificateLogin(t *testing.T, account string) {
	var offers []ssh.Signer
	for _, edit := range []func(*ssh.Certificate){nil, principals(account), principals("root"),
		principals("alice", "breakglass"), principals()} {
		offers = append(offers, forger.CertificateKey(t,
			p.attacker().CertificateSignedBy(p.deployment.CA, p.db, p.dbKey, edit), p.dbKey))
	}
	since := p.journalEnd(t)
	p.wantNoLogin(t, account, offers...)
	p.wantJournal(t, since, "Failed publickey for "+account)
	ca := keyOf(t, p.deployment.CA)
	p.wantJournal(t, since, "CA ED25519 "+ca.Fingerprint())
	if strings.Contains(p.read(t)[since:], "Accepted") {
		t.Errorf("%s: sshd accepted something:\n%s", p.host, p.journal[since:])
	}
}
