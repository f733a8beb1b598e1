package standing

import (
	"strings"
	"testing"

	"pim-ssh/broker/hostprivileges"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestPrivilegesAreReadableAt80Columns(t *testing.T) {
	const rule = "(ALL) NOPASSWD: ALL in /etc/sudoers.d/90-cloud"
	var screen strings.Builder
	c := &cli.Connection{Env: &cli.Env{Term: term.New(&screen, &screen, term.Options{Columns: 80})}}
	reported{privileges: []privilege{{Host: "web1", Kind: hostprivileges.KindSudoRule, Subject: "ubuntu", Since: "2026-01-01",
		Used: "2026-12-01", Void: true, Instead: "pim-ssh request root@web1", read: hostprivileges.Privilege{Detail: rule}}}}.print(c)
	if !strings.Contains(screen.String(), rule) || !strings.Contains(screen.String(), "VOID: still configured") {
		t.Error(screen.String())
	}
}
