package agent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// PAM cannot see which sudo rule allowed a command, so the agent allows the command if the account has any active
// grant. That grant must not let a command through that only another grant's rule allows. There are two precautions.
//
// First, a grant may be unusable for a while, for example because the host has been offline for longer than its role
// allows. If the same account has another grant that is usable, the agent hides the unusable grant's rules by removing
// its sudoers file. If not, the rules stay, so that sudo asks PAM and the agent can explain the refusal.
//
// Second, sudo matches a rule before it asks PAM, and the user can suspend sudo in between until that rule's grant has
// ended. So the agent refuses a sudo process if the account has lost a rule since the process started.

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

// openRules writes a grant's sudo rules. If the grant cannot use sudo now or writing fails, it removes them, and
// updateRules restores them later. A broken sudo, as in the middle of an upgrade, therefore does not prevent logins.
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

// retryRules sets when the agent writes a grant's rules again after an error.
func (a *Agent) retryRules(w *window, g broker.Grant, err error) {
	a.progress.unwritten.Store(&grantFailure{g.Stem, err})
	w.failedOpens++
	w.nextOpenAt = a.clock.Boot() + pauseAfter(w.failedOpens)
	a.log.Error("cannot update a grant's sudo rules; trying again", "grant", g.ID, "error", err)
}

// checkRulesUsed refuses a sudo run that may rely on a rule outside the caller's active grants. Such a rule may belong
// to another open grant of the same account, or may have been removed after sudo started.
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
