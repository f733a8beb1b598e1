//go:build root && slow

package compat

import (
	"context"
	"strconv"
	"strings"

	"pim-ssh/broker/rules/event"
)

// raiseRules has an operator raise the rules to the newest version. It checks that this is refused while a broker is
// outdated or down, and that the release's pim-brokerd afterwards refuses to start and says why.
func (l *usedDeployment) raiseRules(old, today build) {
	l.t.Helper()
	if l.release.rules == event.Rules {
		return
	}
	dave := l.users["dave"]
	next := strconv.Itoa(l.release.rules + 1)
	refused := func(hint string) {
		l.t.Helper()
		out, talk, code := dave.run(today, "cluster", "rules", next, "--yes")
		if code != 7 || !strings.Contains(talk, hint) {
			l.t.Errorf("rules %s: exit %d, want a hint %q\n%s%s", next, code, hint, out, talk)
		}
	}
	l.upgrade(old, "b3")
	refused("upgrade pim-brokerd on b3 first")
	l.upgrade(today, "b3")
	l.brokers["b3"].kill()
	refused("start that broker, or remove it: pim-ssh cluster remove b3")
	l.serve(today, "b3")
	l.awaitAnswer(today, "b3")
	for rules := l.release.rules + 1; rules <= event.Rules; rules++ {
		dave.mustRun(today, 0, "cluster", "rules", strconv.Itoa(rules), "--yes")
	}
	l.verifyAuditLogs(today)
	l.brokers["b3"].stop(l.t)
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	text, err := old.program(ctx, "pim-brokerd", "run", "--config", l.brokers["b3"].config).CombinedOutput()
	seesNewerRules := strings.Contains(string(text), "written by a newer pim-brokerd")
	// On a slow machine, the users have filled a bundle of events by now. 0.1.0 then fails on the compressed bundle before
	// it reads the rules.
	seesBundles := l.release.version == "0.1.0" && strings.Contains(string(text), `it lists "bundles"`)
	if err == nil || !(seesNewerRules || seesBundles) {
		l.t.Errorf("%s did not refuse to start under rules %d: %v\n%s", l.release.version, event.Rules, err, text)
	}
	l.serve(today, "b3")
	l.awaitAnswer(today, "b3")
}
