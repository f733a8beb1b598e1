package fsm

import (
	"bytes"
	"crypto/elliptic"
	"math/big"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func (dep *deployment) signECDSAEnrolment(identity signtest.Key) statement.Proof {
	h := dep.head(statement.KindEnrolment, "")
	h.Host = "db3"
	return dep.sign(statement.Enrolment{Head: h, Token: dep.signToken("db3", "db", "dave"),
		MachineID: statement.HashOf([]byte("db3")), Identity: signtest.Public(identity),
		HostKeys: []statement.Key{publicKeyOf("db3 host key")}}, key("db3 token"), identity)
}

// A broker of 0.2.0 cannot read such statements, so not even their refusal may enter the record.
func TestHostsWithECDSAKeysAreRefusedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	identity := signtest.ECDSA("db3")
	removal := dep.draftRemoval("dave", "db1")
	removal.Identity = signtest.Public(identity)
	before := dep.state.index
	refuseBecause(t, dep, broker.Invalid, dep.signECDSAEnrolment(identity), "rules version 6")
	refuseBecause(t, dep, broker.Invalid, dep.sign(removal, key("dave")), "rules version 6")
	if dep.state.index != before {
		t.Error("a refusal was recorded")
	}
}

// Anybody can turn an ECDSA signature (r, s) into the equally valid (r, n − s).
func TestThreat_MessageWithEquivalentECDSASignatureIsTreatedAsADuplicate(t *testing.T) {
	dep := newDeploymentUnder(t, 6)
	identity := signtest.ECDSA("db3")
	enrolment := dep.signECDSAEnrolment(identity)
	dep.accept(enrolment)
	signature, err := sshsig.ParseSignature(enrolment.Signatures[1])
	var numbers struct{ R, S *big.Int }
	if err != nil || ssh.Unmarshal(signature.Signature.Blob, &numbers) != nil {
		t.Fatal("cannot read the signature: ", err)
	}
	numbers.S.Sub(elliptic.P256().Params().N, numbers.S)
	signature.Signature.Blob = ssh.Marshal(numbers)
	altered := statement.Proof{Payload: enrolment.Payload, Signatures: [][]byte{enrolment.Signatures[0], signature.Marshal()}}
	decided, err := Decide(dep.state, dep.command(altered))
	if err != nil || len(decided.Events) != 0 || bytes.Equal(altered.Signatures[1], enrolment.Signatures[1]) ||
		decided.Outcome.Index != dep.state.hosts.at("db3").Index {
		t.Errorf("the altered enrolment gave %+v, %v; want the first outcome again", decided, err)
	}
}
