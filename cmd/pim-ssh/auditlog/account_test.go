package auditlog

import (
	"io"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestAccountFilterMatchesGrantsThatAllowedOrUsedAccount(t *testing.T) {
	asRoot := func(command policy.Command) broker.Grant {
		return broker.Grant{Sudo: []policy.SudoRule{{As: "root", Commands: []policy.Command{command}}}}
	}
	for name, c := range map[string]struct {
		rights broker.Grant
		usedAs statement.Account
		want   int
	}{
		"all commands as root":       {rights: asRoot(policy.All), want: 1},
		"a root login":               {rights: broker.Grant{Accounts: []statement.Account{"root"}}, want: 1},
		"the group docker":           {rights: broker.Grant{Groups: []policy.UnixGroup{"docker"}}, want: 1},
		"the account in other case":  {rights: broker.Grant{Accounts: []statement.Account{"Postgres"}}, want: 1},
		"a use that it did not name": {rights: asRoot("/usr/bin/id"), usedAs: "postgres", want: 1},
		"one command as root":        {rights: asRoot("/usr/bin/id"), usedAs: "root"},
		"the group adm":              {rights: broker.Grant{Account: "alice", Groups: []policy.UnixGroup{"adm"}}},
		"the group adm for postgres": {rights: broker.Grant{Account: "postgres", Groups: []policy.UnixGroup{"adm"}}, want: 1},
		"sudo from postgres":         {rights: broker.Grant{Account: "postgres", Sudo: asRoot("/usr/bin/id").Sudo}},
	} {
		d := brokertest.New(t, nil)
		log := d.NewLog(brokertest.Now())
		g := log.AddRequest("alice", "root", "db1", "", "work")
		g.Account = c.rights.Account
		g.Accounts = c.rights.Accounts
		g.Sudo = c.rights.Sudo
		g.Groups = c.rights.Groups
		log.Open(g, "bob")
		if c.usedAs != "" {
			log.Report("db1", statement.Report{What: statement.CommandRan, Grant: string(g.ID), Account: c.usedAs, Command: "/usr/bin/id"})
		}

		follower := summary.NewFollower(d.Chain)
		sum := summary.NewAccesses(summary.Question{})
		for _, e := range log.Events {
			row, _ := follower.Row(e)
			sum.Add(e, row)
		}
		env := &cli.Env{Term: term.New(io.Discard, io.Discard, term.Options{}), Now: time.Now}
		if kept := AccountFilter(env.Term, "postgres")(sum.Answer(follower, log.Now)); len(kept) != c.want {
			t.Errorf("%s: --account postgres keeps %d grants, want %d", name, len(kept), c.want)
		}
	}
}
