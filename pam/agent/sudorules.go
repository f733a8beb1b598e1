package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// PAM cannot see which sudo rule matched a command, so the agent only checks that the account has some active grant.
// That is a risk if the account has two grants, A and B, and only A is usable. sudo could match a rule of B, and the
// agent would allow the command because of A. This file prevents that in two situations.
//
// First, B may be unusable for a while, for example because the host has been offline for longer than B's role allows.
// The agent then hides B's rules by removing its sudoers file. If the account has no usable grant at all, the rules
// stay, so that sudo asks PAM and the agent can explain the refusal.
//
// Second, sudo matches a rule before it asks PAM, and the user can suspend sudo between these steps until B has ended.
// So the agent refuses a sudo process if the account has lost a rule since the process started.

// accountsWithSudo returns the accounts that may run sudo now under an open grant.
func (a *Agent) accountsWithSudo() map[statement.Account]bool {
	found := map[statement.Account]bool{}
	s := a.Snapshot()
	for _, stem := range a.windows.onMachine() {
		g, _ := a.ledger.Lookup(stem)
		if a.windows.of(stem).open != nil && len(g.Sudo) > 0 && !found[g.SudoCaller()] &&
			a.mayStart(s, finding.Sudo, g.Grant) == nil {
			found[g.SudoCaller()] = true
		}
	}
	return found
}

// openRules writes a grant's sudoers file. If the grant cannot use sudo now, or the write fails, it removes the file
// and returns hidden = true instead of an error. updateRules writes the file later. So a broken sudo, as in the middle
// of an upgrade, does not keep the grant from allowing logins.
func (a *Agent) openRules(ctx context.Context, w *window, g broker.Grant, sudo sudoers.Tools) (hidden bool, err error) {
	if len(sudoers.RulesOf(g)) == 0 {
		return false, atomicfile.Remove(a.sudoersPath(g.Stem))
	}
	if a.mayStart(a.Snapshot(), finding.Sudo, g) == nil {
		if err = a.writeRules(ctx, sudo, g); err == nil {
			return false, nil
		}
		a.retryRules(w, g, err)
	}
	return true, atomicfile.Remove(a.sudoersPath(g.Stem))
}

func (a *Agent) writeRules(ctx context.Context, sudo sudoers.Tools, g broker.Grant) error {
	return a.yieldingToEnds(ctx, func(ctx context.Context) error {
		return a.writeRulesFile(sudo, ctx, filepath.Join(a.config.RunDir, sudoersDir), g)
	})
}

// hidesRules reports whether a grant's sudoers file must be removed for now. That is so if a finding blocks all sudo
// rules, or if this grant is unusable while the same account has another that is usable.
func (a *Agent) hidesRules(s ledger.Snapshot, g broker.Grant) bool {
	return len(g.Sudo) > 0 &&
		(s.Findings.Withheld[finding.SudoRules] != nil ||
			(a.loop.maySudo[g.SudoCaller()] && a.mayStart(s, finding.Sudo, g) != nil))
}

// areRulesOutdated reports whether an open grant's sudo rules must be hidden, restored, or rewritten because sudo has
// changed.
func (a *Agent) areRulesOutdated(s ledger.Snapshot, w *window, g broker.Grant) bool {
	hide := a.hidesRules(s, g)
	return hide != w.open.rulesHidden || (!hide && len(g.Sudo) > 0 && w.open.sudo != *a.sudo.Load())
}

// updateRules hides a grant's sudo rules when hidesRules says so, and restores them afterwards. It also rewrites them
// when sudo has changed.
func (a *Agent) updateRules(ctx context.Context, s ledger.Snapshot, w *window, g broker.Grant) {
	hide := a.hidesRules(s, g)
	sudo := *a.sudo.Load()
	if !a.areRulesOutdated(s, w, g) || (!hide && s.Boot < w.nextOpenAt) {
		return
	}

	var err error
	if hide {
		err = atomicfile.Remove(a.sudoersPath(g.Stem))
		a.removedRules.add(g)
	} else {
		err = a.config.RunSpace.Use(func() error { return a.writeRules(ctx, sudo, g) })
	}
	if err != nil {
		a.retryRules(w, g, err)
		return
	}

	w.failedOpens = 0
	w.nextOpenAt = 0
	open := *w.open
	open.rulesHidden = hide
	open.sudo = sudo
	w.setOpen(&open)
	if hide {
		a.log.Info("removed the sudo rules of a grant that cannot be used at the moment", "grant", g.ID)
	} else {
		a.log.Info("rewrote the sudo rules of a grant", "grant", g.ID)
	}
}

// retryRules records a failure to update a grant's sudo rules, and schedules the next attempt.
func (a *Agent) retryRules(w *window, g broker.Grant, err error) {
	a.progress.unwritten.Store(&grantFailure{g.Stem, err})
	w.failedOpens++
	w.nextOpenAt = a.clock.Boot() + pauseAfter(w.failedOpens)
	a.log.Error("cannot update a grant's sudo rules; trying again", "grant", g.ID, "error", err)
}

// checkRulesUsed refuses a sudo run if sudo may have matched a rule that the caller's active grants (live) do not give.
// That can happen in two ways: sudoers has another grant's rules for the same account, or a rule was removed after this
// sudo process started.
func (a *Agent) checkRulesUsed(live []ledger.Grant, c caller, p *system.Peer) error {
	var has []right
	for _, g := range live {
		has = append(has, commands(g.Sudo)...)
	}

	for _, stem := range a.openGrants.forSudo(c.account, c.uid) {
		opened, _ := a.windows.state(stem)
		if opened == nil || opened.rulesHidden {
			continue
		}
		if len(missing(commands(opened.grant.Sudo), has)) == 0 {
			continue
		}
		if opened.grant.SudoFrom != "" && a.mayStart(a.Snapshot(), finding.Sudo, opened.grant) == nil {
			return fmt.Errorf("another user's grant of role %s currently gives %s more sudo rules, and sudo cannot "+
				"tell that user from you: ask a steward to give the roles different accounts", opened.grant.Role, c.account)
		}
		a.wake.Set() // makes the agent's loop remove the unusable grant's sudo rules
		return fmt.Errorf("grant %s can no longer be used, and its sudo rules are still being removed: try again in a moment",
			opened.grant.ID)
	}

	last := a.removedRules.lastRemoval(c.account, has)
	if last == 0 {
		return nil // no rule was removed, so skip reading the process's start time, which is the slowest step
	}
	if last == notYetRemoved {
		return errors.New("this host cannot remove the sudo rules of a grant that has ended: ask an administrator to " +
			"check journalctl -u pim-hostd")
	}

	process, err := p.Process()
	if err != nil {
		return err
	}
	if process.Start <= last {
		return errors.New("your sudo rules changed after this process started: run the command again, without exec")
	}
	return nil
}
