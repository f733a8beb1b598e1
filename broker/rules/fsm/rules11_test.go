package fsm

import (
	"crypto/rand"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// A broker of 0.7.0 cannot read such messages, so not even their refusal may enter the audit log.
func TestNewKeyTypesAreRefusedUntilRules11(t *testing.T) {
	private, _, _ := statement.P384.NewKey(rand.Reader)
	p384, _ := ssh.NewSignerFromSigner(private)
	enrolment := func(dep *deployment, identity ssh.Signer, hostKey statement.Key) statement.Proof {
		h := dep.head(statement.KindEnrolment, "")
		h.Host = "db3"
		return dep.sign(statement.Enrolment{Head: h, Token: dep.signToken("db3", "db", "dave"), MachineID: statement.HashOf([]byte("db3")),
			Identity: signtest.Public(identity), HostKeys: []statement.Key{hostKey}}, key("db3 token"), identity)
	}

	dep := newDeploymentUnder(t, 10)
	removal := dep.draftRemoval("dave", "db1")
	removal.Identity = signtest.Public(p384)
	before := dep.state.index
	for _, proof := range []statement.Proof{enrolment(dep, p384, publicKeyOf("sshd")), enrolment(dep, key("db3"), signtest.Public(p384)),
		dep.sign(removal, key("dave"))} {
		refuseBecause(t, dep, broker.Invalid, proof, "rules version 11")
	}
	if dep.state.index != before {
		t.Error("a refusal was logged")
	}

	dep = newDeploymentUnder(t, 11)
	dep.accept(enrolment(dep, p384, signtest.Public(p384)))
}
