//go:build root

package enforce

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
)

func TestOnlyDropInsThatChangeBreakglassUnitStartOrStopAreReported(t *testing.T) {
	unit := configfiles.Plan{Platform: configfiles.Debian(), Breakglass: &policy.Breakglass{Longest: 60}}.BreakglassUnit()
	const all, ours = "service.d/x.conf", "pim-breakglass@.service.d/x.conf"
	for sentence, c := range map[string]struct {
		files map[string]string
		lines int
	}{
		"LXC's":                   {map[string]string{all: "ProtectProc=default\nNoNewPrivileges=no\nLoadCredential="}, 0},
		"Fedora's":                {map[string]string{all: "TimeoutStopFailureMode=abort"}, 0},
		"a proxy and an alarm":    {map[string]string{all: "Environment=http_proxy=x\n[Unit]\nOnFailure=mail@%n.service"}, 0},
		"a comment, and our line": {map[string]string{all: "#KillMode=none\nSendSIGHUP = yes"}, 0},
		"no end":                  {map[string]string{ours: " RuntimeMaxSec = infinity"}, 1},
		"no kill":                 {map[string]string{all: "KillMode=process\nSendSIGKILL=no\nTimeoutStopSec=1h"}, 3},
		"a restart":               {map[string]string{"pim-.service.d/x.conf": "Restart=always"}, 1},
		"no start":                {map[string]string{all: "ExecStartPre=/bin/false\n[Unit]\nConditionHost=x"}, 2},
		"a second file":           {map[string]string{ours: "", "service.d/y.conf": "Restart=always"}, 1},
		"hidden by an empty file": {map[string]string{all: "Restart=always", ours: ""}, 0},
	} {
		dir := t.TempDir()
		for name, text := range c.files {
			path := filepath.Join(dir, name)
			if err := os.Mkdir(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte("[Service]\n"+text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := overrulingLines(unit, sessionDropIns([]string{dir})); len(got) != c.lines {
			t.Errorf("%s: %q", sentence, got)
		}
	}
}
