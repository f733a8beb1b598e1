package doctor

import (
	"context"
	"slices"

	"pim-ssh/pam/enforce"
	"pim-ssh/pam/plan"
	"pim-ssh/pam/sshd"
	"pim-ssh/pam/system"
)

// checker checks a host against the plan that it enforces.
type checker struct{ enforce.Host }

// Findings returns everything that bypasses the plan on this host, or keeps custodians out. A file that cannot be read
// is a finding too. The caller must hold enforce.Lock, or it may see half-finished changes.
func Findings(ctx context.Context, host enforce.Host) []Finding {
	host, err := host.WithAccounts()
	if err != nil {
		return enforce.Unreadable(system.PasswdFile, err)
	}
	var refused []Finding
	if enforce.Enforcing() {
		host.Plan, refused = host.WithoutRefusedExemptions()
	}
	all := sshd.Find(ctx, host.Platform)
	p := checker{host.WithServers(all.Servers)}
	servers, found := p.readSSHDConfigs(all)
	found = slices.Concat(refused, found, verifySudoers(), verifySudoSources(), p.verifyPAM(), p.Verify(),
		verifyRuleFiles(plan.GrantRulesDir, openWindows), verifyOwners(p.Platform), p.verifySSHDAnswers(ctx, servers),
		p.verifySudoRules(ctx), p.VerifyBreakglass(ctx), p.verifyCustodianLogin(ctx, servers))
	for i, f := range found {
		found[i].Accepted = p.Accepts(f)
	}
	return found
}

// checkAdvice finds what gives nobody a privilege but should be repaired: sudo Defaults that turn an allowed command
// into another, secrets that others can read, and accounts that linger.
func checkAdvice(ctx context.Context, p HostState) []Finding {
	if p.Unread != nil || !enforce.Enforcing() {
		return nil
	}
	all, _ := allSudoers(ctx, p.Platform.Sudo) // Findings reports the error
	return slices.Concat(verifyDefaults(all), verifySecrets(), p.host().VerifyLinger())
}
