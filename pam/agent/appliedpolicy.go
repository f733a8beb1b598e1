package agent

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

// appliedPolicy says which policy revision was last written into the configuration of sshd, sudo and PAM.
type appliedPolicy struct {
	ref    statement.PolicyRef
	logins map[statement.Account]bool // accounts that the revision allows logins to on this host; nil if the revision is unknown
	err    error                      // why a newer revision could not be applied
}

func (a *Agent) setApplied(now appliedPolicy) {
	a.applied.Store(&now)
	a.config.StateChanged.Set()
	if now.logins != nil {
		a.listLogins(now.logins)
	}
}

// loginsDir, in RunDir, has an empty file for each account that a role allows logins to. If an account has a file
// there, the PAM module asks the agent straight away, without first reading the state directory, whose disk may hang.
// The files never change whether a login is allowed.
const loginsDir = "logins"

func (a *Agent) listLogins(logins map[statement.Account]bool) {
	dir := filepath.Join(a.config.RunDir, loginsDir)
	errs := []error{os.RemoveAll(dir), os.Mkdir(dir, 0o700)}
	for account := range logins {
		if account != finding.OwnAccounts {
			errs = append(errs, os.WriteFile(filepath.Join(dir, string(account)), nil, 0o600))
		}
	}
	if err := cmp.Or(errs...); err != nil {
		a.log.Warn("cannot list the accounts of roles in /run; their logins will wait if /var hangs", "error", err)
	}
}

// loginsOn returns the accounts on a host that roles allow logins to. The key finding.OwnAccounts stands for users'
// personal accounts.
func loginsOn(doc *policy.Document, host broker.Host) map[statement.Account]bool {
	logins := map[statement.Account]bool{}
	for _, role := range doc.Roles {
		if !role.Hosts.Selects(host.Name, host.Labels) {
			continue
		}
		g := broker.Scope{Accounts: role.Accounts, Account: finding.OwnAccounts, OwnAccount: role.OwnAccount}
		for _, account := range g.Logins() {
			logins[account] = true
		}
	}
	return logins
}

// IsApplyingPolicy reports whether this host enforces with a configuration that was written for an earlier revision.
func (a *Agent) IsApplyingPolicy() bool {
	applied := a.applied.Load()
	return a.config.ApplyPolicy != nil && (applied == nil || applied.ref != a.ledger.Chain().Ref()) && a.IsEnforcing()
}

// unappliedFindings returns findings while the current policy revision has not been applied to /etc. There is one for
// each login account that the revision adds, because sshd does not accept certificates for it yet. There is one more if
// applying the revision failed.
func (a *Agent) unappliedFindings() (found []finding.Finding) {
	applied := a.applied.Load()
	doc := a.Policy()
	if applied == nil || !a.IsApplyingPolicy() {
		return nil
	}

	next := "wait a few seconds; if this lasts, run: pim-hostd enforce"
	if applied.err != nil {
		next = "pim-hostd enforce"
		found = append(found, finding.New(finding.PolicyNotApplied, "enforce",
			fmt.Sprintf("the agent cannot configure sshd and sudo for policy revision %d: %v", doc.Revision, applied.err), next))
	}

	for _, account := range lists.SortedKeys(loginsOn(doc, a.ledger.Host())) {
		if applied.logins != nil && !applied.logins[account] {
			f := finding.New(finding.PolicyPending, string(account),
				fmt.Sprintf("sshd is not configured yet for the logins that policy revision %d adds", doc.Revision), next)
			f.Fails = finding.Parts(finding.Logins)
			f.Account = account
			found = append(found, f)
		}
	}
	return found
}
