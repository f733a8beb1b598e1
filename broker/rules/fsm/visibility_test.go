package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// mallory knows a whole id and tries everything on it in every state. She gets the same answer as for an id that nobody
// filed.
func TestThreat_UnrelatedUserCannotTellWhetherRequestExists(t *testing.T) {
	pending := func(dep *deployment) statement.Proof {
		p := dep.signRequest("alice", "db-admin", "db1")
		dep.accept(p)
		return p
	}
	states := map[string]func(dep *deployment) statement.Proof{
		"never filed": func(dep *deployment) statement.Proof { return dep.signRequest("alice", "db-admin", "db1") },
		"pending":     pending,
		"expired":     func(dep *deployment) statement.Proof { p := pending(dep); dep.now += 3601; return p },
		"denied": func(dep *deployment) statement.Proof {
			p := pending(dep)
			dep.accept(dep.signDenial("bob", p))
			return p
		},
		"withdrawn": func(dep *deployment) statement.Proof {
			p := pending(dep)
			dep.accept(dep.signEnd("alice", statement.Withdraw, p))
			return p
		},
		"active": (*deployment).openGrant,
		"returned": func(dep *deployment) statement.Proof {
			p := dep.openGrant()
			dep.accept(dep.signEnd("alice", statement.Return, p))
			return p
		},
		"revoked": func(dep *deployment) statement.Proof {
			p := dep.openGrant()
			dep.accept(dep.signEnd("bob", statement.Revoke, p))
			return p
		},
		"lapsed": func(dep *deployment) statement.Proof { p := dep.openGrant(); dep.now += 1800; return p },
	}
	tries := map[string]struct {
		file func(dep *deployment, p statement.Proof) statement.Proof
		what string
	}{
		"approve": {func(dep *deployment, p statement.Proof) statement.Proof { return dep.signApproval("mallory", p) },
			"no such request: r-"},
		"deny": {func(dep *deployment, p statement.Proof) statement.Proof { return dep.signDenial("mallory", p) },
			"no such request: r-"},
		"withdraw": {func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEnd("mallory", statement.Withdraw, p)
		}, "no such request: r-"},
		"return": {func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEnd("mallory", statement.Return, p)
		}, "no such grant: g-"},
		"revoke": {func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEnd("mallory", statement.Revoke, p)
		}, "no such grant: g-"},
		"certify": {func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signCertificate("mallory", p, "mallory laptop")
		}, "no such grant: g-"},
		"erin's no": {func(dep *deployment, p statement.Proof) statement.Proof { return dep.signDenial("erin", p) },
			"no such request: r-"},
	}
	for state, reach := range states {
		for name, try := range tries {
			t.Run(name+" "+state, func(t *testing.T) {
				dep := newDeployment(t)
				p := reach(dep)
				refusal := dep.refuse(broker.Missing, try.file(dep, p))
				if want := try.what + string(broker.StemOf(p.Hash())); refusal.Msg != want {
					t.Errorf("she reads %q, want %q", refusal.Msg, want)
				}
				if refusal.Hint != "pim-ssh status" {
					t.Errorf("hint %q", refusal.Hint)
				}
			})
		}
	}
}
