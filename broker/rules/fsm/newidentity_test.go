package fsm

import (
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// signNewIdentity returns db1's enrolment with the identity "db1 anew". Its token replaces the given key.
func (dep *deployment) signNewIdentity(former ssh.Signer, replaces statement.Key) statement.Proof {
	head := dep.head(statement.KindHostToken, "dave")
	head.Created = startTime
	token := dep.sign(statement.HostToken{Head: head, Name: "db1",
		Labels: map[string]string{"tier": "db"}, Addresses: []string{"db1"}, Key: publicKeyOf("once"), Expires: startTime.Add(300),
		Admitted: startTime, Replaces: replaces}, key("dave"))
	h := dep.head(statement.KindEnrolment, "")
	h.Host = "db1"
	return dep.sign(statement.Enrolment{Head: h, Token: token, MachineID: statement.HashOf([]byte("db1")),
		Identity: publicKeyOf("db1 anew"), HostKeys: []statement.Key{publicKeyOf("sshd")}}, key("once"), key("db1 anew"), former)
}

func TestOnlyAHostsCurrentIdentityCanReplaceItself(t *testing.T) {
	old := key("db1 identity")
	dep := newDeploymentUnder(t, 10)
	refuseBecause(t, dep, broker.Invalid, dep.signNewIdentity(old, publicKeyOf("db1 identity")), "rules version 11")

	dep = newDeploymentUnder(t, 11)
	first, _ := dep.state.Host("db1")
	report := dep.signRefusalReport("db1", 1)
	forged := dep.signNewIdentity(old, first.Identity)
	forged.Signatures[2] = forged.Signatures[1]
	if _, err := statement.Open(forged); err == nil {
		t.Error("another machine can use the token")
	}
	refuseBecause(t, dep, broker.Conflict, dep.signNewIdentity(key("thief"), publicKeyOf("thief")), "another machine is enrolled")

	dep.now += 3600 // the token has expired, as it may have after a restore
	replaced := dep.signNewIdentity(old, first.Identity)
	if out, again := dep.accept(replaced), dep.accept(replaced); out != again {
		t.Errorf("first %+v, again %+v", out, again)
	}
	if h, isKnown := dep.state.HostOf(publicKeyOf("db1 anew")); !isKnown || h.Name != "db1" {
		t.Errorf("the new identity belongs to %+v", h)
	}
	if _, isKnown := dep.state.HostOf(first.Identity); isKnown {
		t.Error("the old identity still connects")
	}
	dep.refuse(broker.Denied, report)
	dep.refuse(broker.Conflict, dep.signEnrolment("db1", "db"))
}

func TestThreat_RemovedHostCannotReturnWithANewIdentity(t *testing.T) {
	dep := newDeploymentUnder(t, 11)
	dep.now++
	replaced := dep.signNewIdentity(key("db1 identity"), publicKeyOf("db1 identity"))
	dep.accept(dep.signRemoval("dave", "db1"))
	refuseBecause(t, dep, broker.Missing, replaced, "not enrolled")
}
