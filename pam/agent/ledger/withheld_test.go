//go:build root

package ledger

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

var (
	allAsRoot = broker.Grant{Sudo: []policy.SudoRule{{As: "root", Commands: []policy.Command{policy.All}}}}
	dbAdmin   = broker.Grant{Accounts: []statement.Account{"dba"}, Sudo: []policy.SudoRule{
		{As: "postgres", Commands: []policy.Command{policy.All}}, {As: "root", Commands: []policy.Command{"/usr/bin/id"}}}}
)

func TestFindingBlocksOnlyTheKindOfAccessThatItAffects(t *testing.T) {
	for _, c := range []struct {
		found finding.Finding
		grant broker.Grant
		want  []finding.Part
	}{
		{finding.Finding{Withholds: "logins"}, allAsRoot, []finding.Part{finding.Logins}},
		{finding.Finding{Withholds: "groups"}, dbAdmin, []finding.Part{finding.Groups}},
		{finding.Finding{Withholds: "sudo"}, dbAdmin, []finding.Part{finding.Sudo}},
		{finding.Finding{Withholds: "sudo"}, allAsRoot, nil},
		{finding.Finding{Withholds: "sudo_rules"}, allAsRoot, []finding.Part{finding.Sudo}},
		{finding.Finding{Withholds: "logins sudo groups", Kind: finding.Unread}, dbAdmin, nil},
	} {
		s := Snapshot{Findings: NewFindings([]finding.Finding{c.found})}
		for _, part := range []finding.Part{finding.Logins, finding.Sudo, finding.Groups} {
			if err := s.WhyWithheld(part, c.grant.Scope); (err != nil) != slices.Contains(c.want, part) {
				t.Errorf("%+v, %s of %v: %v", c.found, part, c.grant.Sudo, err)
			}
		}
	}
}

func TestFindingAboutOneAccountBlocksOnlyThatAccount(t *testing.T) {
	about := func(account string) finding.Finding {
		return finding.Finding{Where: account, Withholds: finding.Parts(finding.OneAccount)}
	}
	unread := about("dba")
	accepted := about("dba")
	unread.Kind = finding.Unread
	accepted.Accepted = true
	for name, c := range map[string]struct {
		found           finding.Finding
		grant           broker.Grant
		dba, login, run bool // what is withheld
	}{
		"the login's account":     {about("dba"), dbAdmin, true, true, false},
		"a sudo rule's account":   {about("postgres"), dbAdmin, false, false, true},
		"another account":         {about("www"), dbAdmin, false, false, false},
		"an unreadable file":      {unread, dbAdmin, false, false, false},
		"an accepted finding":     {accepted, dbAdmin, false, false, false},
		"one that only warns":     {finding.Finding{Where: "dba"}, dbAdmin, false, false, false},
		"a grant of all, as root": {about("dba"), allAsRoot, false, false, false},
	} {
		err := NewFindings([]finding.Finding{c.found}).WhyAccountWithheld("dba", c.grant)
		login := WithholdsAccountOf(c.found, finding.Logins, c.grant)
		run := WithholdsAccountOf(c.found, finding.Sudo, c.grant)
		if (err != nil) != c.dba || login != c.login || run != c.run {
			t.Errorf("%s: %v, login %v, sudo %v", name, err, login, run)
		}
	}
}

func TestBypassOnAHostSuspendsOnlyTheRolesThatAskForThat(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		root := doc.Roles["root"]
		root.OnFinding = policy.OnFindingWithhold
		doc.Roles["root"] = root
	})
	first := finding.Finding{What: "first", Kind: "other_way", Withholds: "logins"}
	second := finding.Finding{What: "second", Kind: "other_way", Withholds: "logins"}
	s := Snapshot{Chain: d.Chain, Findings: NewFindings([]finding.Finding{{Kind: finding.Unread}, first, second})}
	s.Wall = statement.Time(1).Std()
	root := broker.Grant{Role: "root", Expires: 2}
	for _, err := range []error{s.MayOpen(root), s.WhyRoleWithheld(root.Scope), s.WhyWithheld(finding.Logins, root.Scope)} {
		if err == nil || !strings.Contains(err.Error(), "first") {
			t.Errorf("want the first finding, got %v", err)
		}
	}
	if err := s.WhyRoleWithheld(broker.Scope{Role: "db-admin"}); err != nil {
		t.Error(err)
	}
	if s.MayExtend(root) == nil {
		t.Error("an extension of the role prolongs its sessions")
	}
}

func TestAgentIsWokenOnlyWhenTheFindingsChange(t *testing.T) {
	h := newAgingHost(t)
	for _, want := range []int{1, 0} {
		h.runLoop()
		h.SetFindings(NewFindings([]finding.Finding{{ID: "x"}}))
		if len(h.changed) != want {
			t.Errorf("woken %d times, want %d", len(h.changed), want)
		}
	}
}
