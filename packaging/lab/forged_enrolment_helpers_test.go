//go:build lab

package lab

import (
	"crypto/ed25519"
	"crypto/rand"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/forger"
)

// forgedToken is a token file that would enrol a machine in a way that the operator did not intend. why is the error
// with which `pim-hostd enrol` refuses it.
type forgedToken struct {
	sentence string
	forge    func(c tokenAttempt) brokertest.TokenFile
	why      string
}

// tokenAttempt has what the attacker needs to forge a token.
type tokenAttempt struct {
	*attack
	name                statement.HostName
	attackersDeployment *brokertest.Deployment // the attacker's own deployment, in which mallory is steward and operator
}

var tier = map[string]string{"tier": "db"}

// honestToken returns a token that the operator dave really signed, after edit has changed it.
func (c tokenAttempt) honestToken(edit func(*statement.HostToken)) brokertest.TokenFile {
	return c.deployment.HostTokenBy("dave", c.deployment.Keys["dave"], c.name, tier, edit)
}

var forgedTokens = []forgedToken{
	{"a token signed by the broker in the operator's name", func(c tokenAttempt) brokertest.TokenFile {
		return c.deployment.HostTokenBy("dave", c.deployment.BrokerSigner(), c.name, tier, nil)
	}, "the token is not signed by an operator"},
	{"a token by an approver, who is no operator", func(c tokenAttempt) brokertest.TokenFile {
		return c.deployment.HostTokenBy("bob", c.deployment.Keys["bob"], c.name, tier, nil)
	}, "the token is not signed by an operator"},
	{"a token by somebody policy does not know", func(c tokenAttempt) brokertest.TokenFile {
		return c.deployment.HostTokenBy("zed", brokertest.Key(c.deployment.T), c.name, tier, nil)
	}, "the token is not signed by an operator"},
	{"the operator's token for another deployment", func(c tokenAttempt) brokertest.TokenFile {
		f := c.sameKeysDeployment.HostTokenBy("dave", c.deployment.Keys["dave"], c.name, tier, nil)
		f.Chain = c.deployment.Chain.Proofs()
		return f
	}, "the token and the policy in the file are for different deployments"},
	{"the operator's token with another deployment's chain", func(c tokenAttempt) brokertest.TokenFile {
		f := c.honestToken(nil)
		f.Chain = c.sameKeysDeployment.Chain.Proofs()
		return f
	}, "the token and the policy in the file are for different deployments"},
	{"the operator's token with the attacker's chain", func(c tokenAttempt) brokertest.TokenFile {
		f := c.honestToken(nil)
		f.Chain = c.attackersDeployment.Chain.Proofs()
		return f
	}, "the token and the policy in the file are for different deployments"},
	{"the operator's token, changed to name other labels", func(c tokenAttempt) brokertest.TokenFile {
		f := c.honestToken(nil)
		f.Token = forger.WithPayload(c.deployment.T, f.Token, `"tier":"db"`, `"tier":"web"`)
		return f
	}, "host-token: signature 1: "},
	{"the operator's token, changed to name another host", func(c tokenAttempt) brokertest.TokenFile {
		f := c.honestToken(func(t *statement.HostToken) { t.Addresses = []string{"10.77.0.24"} })
		f.Token = forger.WithPayload(c.deployment.T, f.Token, `"name":"`+string(c.name)+`"`, `"name":"db7"`)
		return f
	}, "host-token: signature 1: "},
	{"the operator's token with a secret of the broker's", func(c tokenAttempt) brokertest.TokenFile {
		f := c.honestToken(nil)
		_, f.Secret, _ = ed25519.GenerateKey(rand.Reader)
		return f
	}, "its secret does not match the token"},
	{"a token that has expired", func(c tokenAttempt) brokertest.TokenFile {
		return c.honestToken(func(t *statement.HostToken) {
			t.Expires = t.Created - 10
			t.Created = t.Created - 100
		})
	}, "the token expired at"},
	{"a token that names a revision its chain lacks", func(c tokenAttempt) brokertest.TokenFile {
		return c.honestToken(func(t *statement.HostToken) { t.Policy.Revision = 7 })
	}, "a policy revision that is not in the file"},
	{"the operator's token with one more policy, signed by the broker", func(c tokenAttempt) brokertest.TokenFile {
		f := c.honestToken(nil)
		f.Chain = append(f.Chain, c.deployment.SignPolicyWith(c.deployment.NextPolicy(makeMalloryRoot),
			c.deployment.BrokerSigner()))
		return f
	}, "does not belong to a steward"},
	{"the operator's token with a first policy that too few stewards signed",
		func(c tokenAttempt) brokertest.TokenFile {
			f := c.honestToken(nil)
			first := f.Chain[0]
			f.Chain = []statement.Proof{{Payload: first.Payload, Signatures: first.Signatures[:1]}}
			return f
		}, "1 of the 2 required stewards have signed"},
	{"the operator's request in the place of a token", func(c tokenAttempt) brokertest.TokenFile {
		f := c.honestToken(nil)
		f.Token = c.deployment.SignRequest("dave", "root", c.name, 600, brokertest.Key(c.deployment.T), nil)
		return f
	}, "does not contain a host token"},
}

// enrolment checks that a new machine accepts only an operator's token, that an enrolled one accepts none, and that a
// copy of an enrolled host's state does not work elsewhere.
//
// A token from the attacker's own deployment looks valid to `enrol`. That is acceptable, because only root can give the
// file to a new machine, and an enrolled one refuses it.
func (s *attack) enrolment(t *testing.T, db1 *attackedHost, fresh string) {
	own := brokertest.New(t, func(doc *policy.Document) {
		doc.Stewards = policy.Stewards{Threshold: 1, People: []statement.Person{"mallory"}}
		doc.Operators = []statement.Person{"mallory"}
		b1 := doc.Brokers["b1"]
		b1.CA = keyOf(t, s.deployment.CA) // the one CA that hosts already trust
		doc.Brokers["b1"] = b1
		makeMalloryRoot(doc)
	})
	own.CA = s.deployment.CA
	s.Renew(t, fresh, "--new")
	h4 := s.open(t, fresh)
	c := tokenAttempt{s, hostName(fresh), own}
	for _, m := range forgedTokens {
		t.Run(m.sentence, func(t *testing.T) {
			h4.enrolRefused(t, m.forge(c).File(t), m.why)
			if left := h4.run(t,
				"ls /var/lib/pim-ssh/host/enrolment.json /var/lib/pim-ssh/host/policy/* 2>/dev/null"); left != "" {
				t.Errorf("the machine is enrolled all the same:\n%s", left)
			}
		})
	}
	t.Run("a copy of db1's disk on another machine", func(t *testing.T) { h4.copiedIdentity(t, db1) })
	another := tokenAttempt{s, hostName(db1.host), own}
	t.Run("an enrolled host, and the operator's token once more", func(t *testing.T) {
		db1.enrolRefused(t, another.honestToken(nil).File(t), "this host is already enrolled")
	})
	t.Run("an enrolled host, and a whole deployment of the attacker's", func(t *testing.T) {
		db1.enrolRefused(t, own.HostTokenBy("mallory", own.Keys["mallory"], hostName(db1.host), tier, nil).File(t),
			"this host is already enrolled")
	})
	t.Run("an enrolled host whose enrolment is replaced by the attacker's", func(t *testing.T) {
		db1.replacedIdentity(t, own)
	})
	db1.checkHonestGrant(t)
}

// enrolRefused checks that `pim-hostd enrol` refuses a token file with exit code 1 and the error why.
func (g *attackedHost) enrolRefused(t *testing.T, file []byte, why string) {
	t.Helper()
	g.Put(t, g.host, "/root/forged-token", 0o600, file)
	if got := g.run(t, "pim-hostd enrol /root/forged-token; echo exit $?"); !strings.Contains(got, why) ||
		!strings.Contains(got, "exit 1\n") {
		t.Errorf("%s: want %q and exit 1:\n%s", g.host, why, got)
	}
}

// copiedIdentity copies another host's spool, with its identity and an active grant, to this machine. It checks that the
// agent notices the copy and allows nothing.
func (g *attackedHost) copiedIdentity(t *testing.T, from *attackedHost) {
	key := brokertest.Key(t)
	d := g.deployment.Dossier("erin", "keeper", hostName(from.host), 300, key, "gwen")
	from.show(t, d)
	from.awaitGrant(t, d)
	// Keep only stdout, because tar warns on stderr about files that the agent changes meanwhile.
	image := from.root(t, from.host, "tar -C /var/lib/pim-ssh -cz --exclude=floor host | base64").Out
	g.Put(t, g.host, "/root/image", 0o600, []byte(image))
	g.root(t, g.host, "base64 -d /root/image | tar -C /var/lib/pim-ssh -xz").Want(t, 0)
	since := g.journalEnd(t)
	g.run(t, "systemctl start pim-hostd.socket pim-hostd.service")
	g.wantJournal(t, since, "was copied from a machine with a different machine-id")
	g.wantNothingStarts(t, d, "erin", "postgres", forger.CertificateKey(t, g.deployment.Certificate(d, key, nil), key))
	g.run(t, "systemctl stop pim-hostd.socket pim-hostd.service; rm -rf /var/lib/pim-ssh/host")
	from.end(t, d)
}

// replacedIdentity replaces the host's enrolment with one from the attacker's deployment. Only root can do that, but the
// host must still stop granting access, and log it.
func (g *attackedHost) replacedIdentity(t *testing.T, own *brokertest.Deployment) {
	mine := g.Get(t, g.host, "/var/lib/pim-ssh/host/enrolment.json")
	defer func() { // even after a failure, because later tests need the host
		g.put(t, mine, "enrolment.json")
		since := g.journalEnd(t)
		g.run(t, "systemctl reload pim-hostd")
		g.wantJournal(t, since, "loaded the state directory")
	}()
	g.put(t, own.HostTokenBy("mallory", own.Keys["mallory"], hostName(g.host), tier, nil).File(t), "enrolment.json")
	key := brokertest.Key(t)
	d := grantProofOf(own.SignRequest("mallory", "root", hostName(g.host), 600, key, nil))
	since := g.journalEnd(t)
	g.show(t, d)
	g.wantNothingStarts(t, d, "mallory", "root", forger.CertificateKey(t, own.Certificate(d, key, nil), key))
	g.wantJournal(t, since, "granting has stopped on this host")
	g.run(t, "rm /var/lib/pim-ssh/host/dossiers/"+string(d.Stem())+".json")
}
