package agent

import (
	"context"
	"errors"
	"time"

	"pim-ssh/pam/clock"
	"pim-ssh/pam/sudoers"
)

// firstProbeWait is the timeout for detecting sudo's features when the agent starts. It is short, because logins wait
// until the agent is up. CheckSudo probes again later, with a longer timeout.
const firstProbeWait = 5 * time.Second

// maxRewrite is how long CheckSudo waits for the agent's loop to rewrite sudo rules.
const maxRewrite = 10 * time.Second

// CheckSudo probes again which features this host's sudo supports. If they have changed, it waits for the loop to
// rewrite the rules of open grants.
func (a *Agent) CheckSudo(ctx context.Context) {
	before := *a.sudo.Load()
	a.probeSudo(ctx)
	if *a.sudo.Load() == before {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxRewrite)
	defer cancel()
	a.awaitRound(ctx)
}

// probeSudo detects and stores the features of this host's sudo. It keeps the previous result if sudo does not answer,
// as during an upgrade.
func (a *Agent) probeSudo(ctx context.Context) {
	sudo, unfit := a.config.Tools.Probe(ctx)
	if errors.Is(unfit, sudoers.ErrNoAnswer) {
		if !a.throttle.Recently("fit", clock.LogPause) {
			a.log.Error("cannot check which features sudo supports; using the previous result", "error", unfit)
		}
		return
	}

	if unfit == nil && *a.sudo.Swap(&sudo) != sudo {
		a.log.Info("adapted the sudo rules of grants to this host's version of sudo", "notafter", !sudo.Basic, "commands_from_log", sudo.Log != "")
	}
	before := a.ledger.SetSudoError(unfit)
	switch {
	case unfit != nil && before == nil:
		a.log.Error("sudo cannot be used with grants on this host", "why", unfit)
	case unfit == nil && before != nil:
		a.log.Warn("sudo can be used with grants again")
	}
}

// SudoLogsRuns reports whether sudo writes the commands that run under grants to pim-ssh's sudo log.
func (a *Agent) SudoLogsRuns() bool { return a.sudo.Load().Log != "" }
