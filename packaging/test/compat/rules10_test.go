//go:build root && slow

package compat

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// This file creates the data that 0.7.0 introduced (rules 10), and uses it again after the upgrade.

// roleForCommands is the text that is appended to policy.yaml to add a role that needs policy version 8.
const roleForCommands = `  once: {hosts: any, accounts: [postgres], eligible: [alice], approvals: {count: 1, from: [bob]},
    longest: 1h, commands_only: true}
`

func TestRequestsForOneCommandOutliveTheUpgrade(t *testing.T) {
	forEach(t, releases[6:], func(t *testing.T, r release) {
		old := r.build(t)
		today := currentBuild(t)
		l := newDeploymentWithAHost(t, r, old)
		bob := l.users["bob"]
		dave := l.users["dave"]
		write(t, dave.file("policy.yaml"), read(t, dave.file("policy.yaml"))+roleForCommands)
		dave.mustRun(old, 0, "policy", "sign", "policy.yaml", "--out", "chain2", "--allow-unreadable")
		dave.mustRun(old, 0, "policy", "propose", "chain2")

		// Brokers accept a command only for a host that enforces.
		db1 := l.machines["db1"]
		db1.stop(t)
		must(t, os.MkdirAll(db1.path("lib/pim-ssh/enforcing"), 0o755))
		db1.runAgent(old)
		request := func(command string) string {
			waitFor(t, "the brokers accept "+command, func() bool {
				_, talk, _ := l.users["alice"].run(old, "run", "postgres@db1", "--role", "once", "--why", "INC-42 replica lag", "--no-wait", "--", command)
				return strings.Contains(talk, "is waiting for approval")
			})
			return regexp.MustCompile(`r-[a-z2-7]{26}`).FindString(bob.mustRun(old, 0, "inbox", "--json"))
		}
		approved := request("uptime")
		bob.mustRun(old, 0, "approve", approved, "--yes")
		pending := request("df -h")

		l.upgradeBrokers(today)
		l.raiseRules(today)
		bob.mustRun(today, 0, "approve", pending, "--yes")
		for id, command := range map[string]string{approved: "uptime", pending: "df -h"} {
			if shown := bob.mustRun(today, 0, "show", id, "--json"); !strings.Contains(shown, `"text":"`+command+`"`) ||
				!strings.Contains(shown, "g-"+id[2:]) {
				t.Errorf("%s has no grant for %s:\n%s", id, command, shown)
			}
		}
		l.verifyAuditLogs(today)
	})
}
