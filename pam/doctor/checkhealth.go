package doctor

import (
	"context"
	"fmt"
	"hash"
	"os"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/sudoers/sudoersfile"
)

// CheckHealth checks everything that CheckEnforcement does not.
func CheckHealth(ctx context.Context, p HostState) Report {
	r := p.report()
	for _, check := range []func(context.Context, HostState) []Finding{checkAdvice, checkVersions, checkClock,
		checkConnections, checkLoginsUnlessSkipped,
		checkPolicyExpiry, checkGroupLookup, checkPackageFiles, checkDiskSpace, checkDrills, checkConsole, checkPool,
		checkSpecialFiles, checkOwnAddresses, checkP384, CheckModule} {
		r.Findings = append(r.Findings, finished(check(ctx, p))...)
	}
	// Run checkRecording here only in observe mode. On an enforcing host it is part of CheckEnforcement, because the
	// agent uses only that function's findings to refuse sessions.
	if !enforce.Enforcing() {
		r.Findings = append(r.Findings, finished(checkRecording(ctx, p))...)
	}
	return r
}

// addHealthInputs adds the inputs of CheckHealth, CheckLogins and checkRecording to the hash.
func addHealthInputs(ctx context.Context, sum hash.Hash, p HostState) {
	// The day is an input because accounts and passwords expire.
	fmt.Fprintln(sum, dayOf(p.Now()), p.Addresses, OwnAddresses(), enforce.SELinuxEnforces(), PackageState(p.Platform))
	host := p.host()
	fmt.Fprintln(sum, verifySecrets(), host.VerifyLinger(), checkClock(ctx, p), checkPolicyExpiry(ctx, p),
		checkGroupLookup(ctx, p), checkDiskSpace(ctx, p), checkDrills(ctx, p), checkPool(ctx, p), checkBindings(),
		checkSSHDEnvironment(p), CheckModule(ctx, p), checkSudoProgram(ctx, p))
	for _, account := range host.Logins {
		why, _ := p.pamRefusal(string(account))
		fmt.Fprintln(sum, why)
	}
}

// loginAccounts returns the accounts whose logins are checked.
func (p HostState) loginAccounts() []statement.Account {
	own := p.ownHolders().listed
	made := accounts.Machine.MadeNames()
	return slices.Concat([]statement.Account{"root", policy.BreakglassAccount}, p.host().Logins, p.recorded().logins,
		own[:min(len(own), maxOwnAccounts)], made[:min(len(made), maxOwnAccounts)])
}

func checkLoginsUnlessSkipped(ctx context.Context, p HostState) []Finding {
	if p.SkipLogins {
		return nil
	}
	return CheckLogins(ctx, p)
}

// expiryNotice is how long before a policy revision expires the checks warn of it.
const expiryNotice = 14 * statement.Day

// checkPolicyExpiry warns before the policy expires, because then no new grants start.
func checkPolicyExpiry(_ context.Context, p HostState) []Finding {
	if p.Unread != nil {
		return nil
	}
	now := statement.TimeOf(p.Now())
	expires := p.Chain.Current().Expires
	revision := p.Chain.Ref().Revision
	next := "ask a steward: pim-ssh policy renew"
	switch {
	case now >= expires:
		return []Finding{finding.New(finding.PolicyExpired, "policy",
			fmt.Sprintf("policy revision %d expired at %s, so new sessions are refused", revision, expires), next)}
	case now.Add(expiryNotice) >= expires:
		return []Finding{finding.New(finding.PolicyExpiresSoon, "policy",
			fmt.Sprintf("policy revision %d expires at %s", revision, expires), next)}
	}
	return nil
}

// checkAdvice finds problems that give no privileges by themselves but should be fixed: sudo Defaults that let an
// allowed command run another, secrets that other users can read, and accounts with systemd lingering enabled.
func checkAdvice(_ context.Context, p HostState) []Finding {
	if p.Unread != nil || !enforce.Enforcing() {
		return nil
	}
	// Use our own parser, because the output of cvtsudoers does not tell Defaults:NAME from Defaults>NAME.
	hostname, _ := os.Hostname()
	all, _ := sudoersfile.Read("/", hostname, configfiles.SudoersFile) // the Findings function reports the error
	return slices.Concat(verifyDefaults(all, p.host().KeepSudoers()...), verifySecrets(), p.host().VerifyLinger())
}
