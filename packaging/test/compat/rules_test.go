//go:build root && slow

package compat

import (
	"context"
	"strconv"
	"strings"

	"pim-ssh/broker/rules/event"
)

// raiseRules has an operator raise the rules to the newest version, with one command.
func (d *deployment) raiseRules(today build) {
	d.t.Helper()
	d.users["dave"].mustRun(today, 0, "cluster", "rules", strconv.Itoa(event.Rules), "--yes")
}

// wantRaiseRefused checks that the rules cannot be raised while a broker is outdated or down.
func (d *deployment) wantRaiseRefused(old, today build) {
	d.t.Helper()
	refused := func(hint string) {
		d.t.Helper()
		out, talk, code := d.users["dave"].run(today, "cluster", "rules", strconv.Itoa(event.Rules), "--yes")
		if code != 7 || !strings.Contains(talk, hint) {
			d.t.Errorf("cluster rules: exit %d, want a hint %q\n%s%s", code, hint, out, talk)
		}
	}
	d.upgrade(old, "b3")
	refused("upgrade pim-brokerd on b3 first")
	d.upgrade(today, "b3")
	d.brokers["b3"].kill()
	refused("start that broker, or remove it: pim-ssh cluster remove b3")
	d.serve(today, "b3")
	d.awaitAnswer(today, "b3")
}

// wantBrokerRefusesNewerRules checks that a released pim-brokerd does not start once the rules are raised, and says why.
func (d *deployment) wantBrokerRefusesNewerRules(old, today build) {
	d.t.Helper()
	d.brokers["b3"].stop(d.t)
	ctx, cancel := context.WithTimeout(d.t.Context(), timeout)
	defer cancel()
	text, err := old.program(ctx, "pim-brokerd", "run", "--config", d.brokers["b3"].config).CombinedOutput()
	if err == nil || !strings.Contains(string(text), "written by a newer pim-brokerd") {
		d.t.Errorf("%s did not refuse to start under rules %d: %v\n%s", old.version, event.Rules, err, text)
	}
	d.serve(today, "b3")
	d.awaitAnswer(today, "b3")
}
