//go:build root

package agent

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

func TestExemptKeyCanLogInOnlyToItsOwnAccount(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	a := m.startAgent()
	keyText := func() statement.Key {
		key, err := statement.KeyOf(brokertest.Key(t).PublicKey())
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	job := keyText()
	other := keyText()
	alices := a.Policy().People["alice"].Keys[0]
	a.config.ExemptKeys = func() []policy.ExemptKey {
		return []policy.ExemptKey{{Account: "postgres", Key: job}, {Account: "postgres", Key: alices}}
	}
	s := m.serveAgent(a)
	s.settle()
	sshd := hosttest.NewCaller(t, 0, 0)
	by := func(key statement.Key) string { return "publickey " + string(key) + "\n" }
	for sentence, c := range map[string]struct {
		question wire.Question
		allow    bool
	}{
		"the account phase":       {&wire.Account{Service: "sshd", User: "postgres"}, true},
		"that of another account": {&wire.Account{Service: "sshd", User: "root"}, false},
		"that of su":              {&wire.Account{Service: "su", User: "postgres"}, false},
		"the key":                 {&wire.Open{Service: "sshd", User: "postgres", AuthInfo: by(job)}, true},
		"for another account":     {&wire.Open{Service: "sshd", User: "root", AuthInfo: by(job)}, false},
		"another key":             {&wire.Open{Service: "sshd", User: "postgres", AuthInfo: by(other)}, false},
		"a person's key":          {&wire.Open{Service: "sshd", User: "postgres", AuthInfo: by(alices)}, false},
		"a second key":            {&wire.Open{Service: "sshd", User: "postgres", AuthInfo: by(job) + by(other)}, false},
		"a password":              {&wire.Open{Service: "sshd", User: "postgres", AuthInfo: "password\n"}, false},
	} {
		if got := sshd.Ask(s.pam, c.question); got.Allow != c.allow {
			t.Errorf("%s: %+v", sentence, got)
		}
	}
}

func TestExemptingAnAccountThatARoleNamesRequiresAnAcceptedFinding(t *testing.T) {
	h := newManualHost(t, variants{"shared": func(r *policy.Role) {
		r.Accounts = []statement.Account{"zoe"}
		r.SudoFrom = "zoe"
	}})
	accounts := []statement.Account{"postgres", "zoe", "alice"}
	key, err := statement.KeyOf(brokertest.Key(t).PublicKey())
	h.must(err)
	h.config.Exempt = func() []statement.Account { return accounts }
	for _, isAccepted := range []bool{false, true} {
		h.config.Accepts = func(finding.Finding) bool { return isAccepted }
		for _, account := range accounts {
			h.config.ExemptKeys = func() []policy.ExemptKey {
				return []policy.ExemptKey{{Account: account, Key: key, AnyCommand: true}}
			}
			p := h.process(hosttest.Accounts[account], "sudo id")
			login := &wire.Open{Service: "sshd", User: string(account), AuthInfo: "publickey " + string(key) + "\n"}
			withRootpw := &wire.Account{Service: "sudo", User: "root", RUser: string(account)}
			for _, q := range []wire.Question{sudoAccount(string(account)), withRootpw, sudoOpen(string(account), "root"), login} {
				if got, _ := h.ask(q, p); got.Allow != (isAccepted && account == "postgres") {
					t.Errorf("accepted %t, %+v: %+v", isAccepted, q, got)
				}
			}
		}
	}
	shell := h.shell("postgres", h.grant("alice", "db-admin", 600))
	h.wantRefusal(sudoAccount("postgres"), shell, "do not apply under a grant")
	h.wantRefusal(sudoOpen("postgres", "root"), shell, "do not apply under a grant")
}

func TestAccountStaysExemptIfOnlyARoleForOtherHostsAllowsSudoFromIt(t *testing.T) {
	h := newManualHost(t, variants{"elsewhere": func(r *policy.Role) {
		r.Hosts.Labels = map[string]string{"tier": "web"}
		r.SudoFrom = "postgres"
	}})
	h.config.Exempt = func() []statement.Account { return []statement.Account{"postgres"} }
	h.config.Accepts = func(finding.Finding) bool { return true }

	service := h.process(hosttest.PostgresUID, "sudo id")
	if got, _ := h.ask(sudoAccount("postgres"), service); !got.Allow {
		t.Errorf("a role for other hosts keeps an exempt service from using sudo: %+v", got)
	}
}

// A user with root may restart a service by hand. The service then runs in that user's session.
func TestExemptAccountThatNoRoleNamesMayUseSudoUnderAGrant(t *testing.T) {
	h := newManualHost(t, nil)
	root := h.grant("alice", "root", 600)
	service := h.process(hosttest.AliceUID, "sudo -u backup id")
	h.wantSession(sudoOpen("alice", "backup"), service, root)
	service.RealUID = hosttest.Accounts["backup"]

	if got, _ := h.ask(sudoAccount("backup"), service); !got.Allow {
		t.Errorf("the exempt account is refused in a grant's session: %+v", got)
	}
}
