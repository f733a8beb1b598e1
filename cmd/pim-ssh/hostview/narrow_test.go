package hostview

import (
	"strings"
	"testing"

	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestPrivilegesAreReadableAt80Columns(t *testing.T) {
	const rule = "(ALL) NOPASSWD: ALL in /etc/sudoers.d/90-cloud"
	var screen strings.Builder
	c := &cli.Connection{Env: &cli.Env{Term: term.New(&screen, &screen, term.Options{Columns: 80})}}
	reported{privileges: []privilege{{Host: "web1", Kind: hostprivileges.KindSudoRule, Subject: "ubuntu", Since: "2026-01-01",
		Used: "2026-12-01", Void: true, Instead: "pim-ssh request root@web1", read: hostprivileges.Privilege{Detail: rule}}}}.print(c)
	if !strings.Contains(screen.String(), rule) || !strings.Contains(screen.String(), "DISABLED: still configured") {
		t.Error(screen.String())
	}
}

func TestPrivilegeListDoesNotShowADisabledPasswordAsUsed(t *testing.T) {
	var screen strings.Builder
	c := &cli.Connection{Env: &cli.Env{Term: term.New(&screen, &screen, term.Options{})}}
	reported{privileges: []privilege{
		parsePrivilege("password: root: yescrypt; uid 0, void while this host enforces; used 2026-12-01", statement.Enforcing),
		parsePrivilege("group: bob: admin, what sudo's rules say of it; used 2026-12-02", statement.Enforcing)}}.print(c)
	for text, want := range map[string]bool{"2026-12-01": false, "2026-12-02": true, "VOID": true,
		"admin, with that group's sudo rules": true} {
		if strings.Contains(screen.String(), text) != want {
			t.Errorf("has %q: want %t:\n%s", text, want, &screen)
		}
	}
}
