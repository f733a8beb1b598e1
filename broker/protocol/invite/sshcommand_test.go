package invite

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestSuggestedSSHCommandQuotesDomainAccount(t *testing.T) {
	role := policy.Role{Accounts: []statement.Account{`CORP\alice`}}
	role.Hosts.Names = []statement.HostName{"db1"}
	doc := &policy.Document{Roles: map[statement.RoleName]policy.Role{"shell": role}}
	if got, want := SSHCommand(doc, "db1", nil), `ssh "CORP\alice@db1"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSuggestedSSHCommandPrefersRootAmongAccountsOfHost(t *testing.T) {
	role := policy.Role{Accounts: []statement.Account{"deploy", "root"}}
	role.Hosts.Names = []statement.HostName{"db1"}
	doc := &policy.Document{Roles: map[statement.RoleName]policy.Role{"shell": role}}
	for host, want := range map[statement.HostName]string{"db1": "ssh root@db1", "db2": "ssh db2"} {
		if got := SSHCommand(doc, host, nil); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
