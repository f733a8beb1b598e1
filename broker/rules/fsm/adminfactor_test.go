package fsm

import (
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

var davesSecurityKey = brokertest.SecurityKey("dave")

// requireSecurityKeys has dave, the steward and operator, add a security key and then require it with its PIN.
func (dep *deployment) requireSecurityKeys() {
	dep.t.Helper()
	dep.accept(dep.signRevision(func(doc *policy.Document) { brokertest.AddSecurityKeys(doc, "dave") }))
	dep.accept(dep.signAgain(dep.signRevision(func(doc *policy.Document) {
		brokertest.RequireAdminFactor(doc, policy.SecurityKey)
	}), davesSecurityKey))
}

// signAgain returns the same revision, signed only by signer.
func (dep *deployment) signAgain(revision statement.Proof, signer ssh.Signer) statement.Proof {
	dep.t.Helper()
	p, err := statement.SignPayload(statement.KindPolicy, revision.Payload, signer)
	if err != nil {
		dep.t.Fatalf("%v", err)
	}
	return p
}

func TestThreat_BrokersRequireSecurityKeyForAdminActions(t *testing.T) {
	for name, draft := range map[string]func(*deployment) statement.Proof{
		"a host's removal": func(dep *deployment) statement.Proof { return dep.signRemoval("dave", "db1") },
		"a restore":        func(dep *deployment) statement.Proof { return dep.signRestore("dave", nil) },
		"a host's token":   func(dep *deployment) statement.Proof { return dep.signToken("db3", "db", "dave") },
		"a new broker": func(dep *deployment) statement.Proof {
			return dep.signBrokerAdded("dave", "b2", disk("b2"), true)
		},
		"an archive":       func(dep *deployment) statement.Proof { return dep.signArchive("dave", 256, startTime) },
		"a TOTP reset":     func(dep *deployment) statement.Proof { return dep.signFactorReset("dave", "bob") },
		"an unblocked key": func(dep *deployment) statement.Proof { return dep.signBlock("dave", "alice", true) },
		"an unblocked SSO user": func(dep *deployment) statement.Proof {
			return dep.signSubjectBlock("dave", "zoe@corp", "zoe", true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			dep.accept(dep.signRevision(listBrokers(t, "b1", "b2")))
			dep.accept(dep.signRevision(withArchive))
			dep.accept(dep.signRevision(addDirectory))
			if name == "an archive" {
				dep.fillBundle()
			}
			dep.requireSecurityKeys()
			dep.accept(dep.signFactor("bob", "123456", ""), withChecks(rightCode(100)))
			dep.accept(dep.signBlock("dave", "alice", false))
			dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "zoe", false))
			dep.now = dep.now.Add(8 * statement.Day)
			signWith := func(signer ssh.Signer) statement.Proof {
				o, err := statement.Open(draft(dep))
				if err != nil {
					t.Fatal(err)
				}
				p := dep.sign(o.Body, signer)
				if token, is := o.Body.(statement.HostToken); is {
					return dep.signEnrolmentWith(token.Name, "db3", p)
				}
				return p
			}
			dep.refuseWith("admin-without-security-key", signWith(key("dave")))
			dep.refuseWith("security-key-missing", signWith(davesSecurityKey.WithFlags(signtest.Presence)))
			dep.accept(signWith(davesSecurityKey))
		})
	}
}

func TestARevisionWithoutTheRequiredMFAIsNotEvenProposed(t *testing.T) {
	dep := newDeployment(t)
	dep.requireSecurityKeys()
	off := dep.signRevision(func(doc *policy.Document) { brokertest.RequireAdminFactor(doc, policy.NoFactor) })
	dep.refuse(broker.Denied, off)
	if _, waits := dep.state.Proposal(dep.now); waits {
		t.Error("it waits for more signatures")
	}
	dep.accept(dep.signAgain(off, davesSecurityKey))
	dep.accept(dep.signRemoval("dave", "db1"))
}

func TestBlockingAndRevokingNeedNoSecurityKey(t *testing.T) {
	dep := newDeployment(t)
	dep.requireSecurityKeys()
	dep.accept(dep.signEnd("dave", statement.Revoke, dep.openGrant()))
	dep.accept(dep.signBlock("dave", "alice", false))
}
