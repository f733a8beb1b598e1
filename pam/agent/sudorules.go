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

// PAM cannot see which of sudo's rules allowed a run: with any live grant of the account, the agent allows it. So the
// agent keeps two things apart.
//
// The rules of a grant that may start nothing now, as under a stale role, are hidden while another grant of the same
// account may start something. While no grant of the account may, they stay: then the agent refuses through PAM and
// says why, which sudo without a rule would not.
//
// And sudo picks its rule first and asks PAM later. Its caller can stop it in between for as long as they like. So
// every rule that may have allowed a run must be one that a live grant gives now.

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

// openRules writes a grant's sudo rules, or removes them while they must be hidden; updateRules brings them back. A
// sudo that reads nothing now, as in the middle of an upgrade, keeps nobody from logging in.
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

// hidesRules reports whether a grant's rules must be hidden now.
func (a *Agent) hidesRules(s ledger.Snapshot, g broker.Grant) bool {
	return len(g.Sudo) > 0 &&
		(s.Findings.Withheld[finding.SudoRules] != nil ||
			(a.loop.maySudo[g.SudoCaller()] && a.mayStart(s, finding.Sudo, g) != nil))
}

// areRulesOutdated reports whether an open grant's sudo rules must be removed, written again, or written for another
// sudo.
func (a *Agent) areRulesOutdated(s ledger.Snapshot, w *window, g broker.Grant) bool {
	hide := a.hidesRules(s, g)
	return hide != w.open.rulesHidden || (!hide && len(g.Sudo) > 0 && w.open.sudo != *a.sudo.Load())
}

// updateRules removes a grant's sudo rules while PAM would allow their runs by another grant, and writes them again
// after that, and when sudo has changed.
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

// checkRulesUsed reports why a sudo run may not go on, though its caller holds live grants: a rule that these grants do
// not give may have allowed it.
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
		a.wake.Set() // the loop removes them
		return fmt.Errorf("grant %s can no longer be used, and its sudo rules are still being removed: try again in a moment",
			opened.grant.ID)
	}
	last := a.removedRules.lastRemoval(c.account, has)
	if last == 0 {
		return nil // none was ever taken; asking the kernel when a process began takes longer than all of the above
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
