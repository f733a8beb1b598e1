package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
)

// These commands change /etc, and print what they changed.

// unattendedVariable is set in the environment of an enforce that the agent starts.
const unattendedVariable = "PIM_HOSTD_UNATTENDED"

// enforceHere makes this host enforce the policy in the spool.
func enforceHere(ctx context.Context, stopServices bool) error {
	config, why := currentConfig(configFile, lastConfig)
	begins := !enforce.Enforcing()
	if why != nil && begins {
		return why
	}
	f, err := planHere(config)
	if err != nil {
		return err
	}
	host := enforce.Host{Plan: f.plan, Unattended: os.Getenv(unattendedVariable) != ""}
	if stopServices {
		printUserServices(stdout, "stopping", f.plan)
		host.StopServices = true
	}
	saveOwnWrites := thisMachine().WatchOwnWrites(ctx, ownWritesFile, enforce.Touched)
	left, err := host.Apply(ctx, doctor.Findings)
	if err := saveOwnWrites(); err != nil {
		fmt.Fprintln(os.Stderr, "pim-hostd: cannot save the list of files that enforce wrote, so they may be "+
			"reported as changes left behind by a grant:", err)
	}
	for _, found := range left {
		fmt.Fprintf(os.Stderr, "pim-hostd: enforce cannot repair %s: %s\n  try: %s\n", found.ID, found.What, found.Next)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout,
		"%s enforces policy revision %d: a grant is required for sudo, and for logins as %s\n", f.host, f.doc.Revision,
		grantOnlyNames(f.plan))
	if fitted, _, err := host.WithSudo(ctx); err == nil { // Apply has just asked sudo the same
		host = fitted
	}
	printExemptions(stdout, os.Stderr, host.Plan)
	if begins {
		f.printFirstEnforce(ctx, stdout, os.Stderr)
	}
	if why != nil {
		warnOfFallback(os.Stderr, why)
		return nil
	}
	return saveConfig(configFile, lastConfig)
}

// planHere returns what the policy in the spool and host.yaml demand of this host.
func planHere(config config) (hostPlan, error) {
	spool, err := openSpool(program.NewLog())
	if err != nil {
		return hostPlan{}, err
	}
	chain, host, err := spool.Policy()
	if err != nil {
		return hostPlan{}, err
	}
	p := configfiles.ForChain(platform, chain, host.Name, host.Labels)
	p.Exempt, p.ExemptKeys, p.Accept = config.Exempt, config.ExemptKeys, config.Accept
	return hostPlan{host.Name, p, chain.Current()}, nil
}

func grantOnlyNames(p configfiles.Plan) string {
	var names []string
	for _, a := range p.GrantOnly {
		names = append(names, string(a))
	}
	if len(names) == 0 {
		return "no account (no role applies to this host)"
	}
	return strings.Join(names, ", ")
}

func observeHere(ctx context.Context) error {
	back := doctor.IneffectiveRules(ctx, platform.Sudo)
	enforced := enforce.Enforcing()
	if err := enforce.Observe(ctx, platform); err != nil {
		return err
	}
	if enforced {
		defer warnOfClosedWays()
	}
	fmt.Fprintln(stdout, "this host is in observe mode: it refuses nothing, and logs what it would refuse")
	printEffectiveAgain(back)
	config, why := currentConfig(configFile, lastConfig)
	if why != nil {
		fmt.Fprintln(os.Stderr, "pim-hostd:", why)
	}
	if f, err := planHere(config); err == nil { // a host that is not enrolled has no policy yet
		f.printRefused(stdout, "after enforce", recentSudoCommands(ctx), recentLogins(ctx))
		f.printUnlistedLogins(ctx, stdout, "after enforce")
		printUserServices(stdout, "enforce would refuse", f.plan)
		fmt.Fprintln(stdout, "to check whether enforce would work on this host, run: pim-hostd doctor")
	}
	return nil
}

func releaseHere(ctx context.Context) error {
	back := doctor.IneffectiveRules(ctx, platform.Sudo)
	enforced := enforce.Enforcing()
	if err := enforce.Release(ctx, platform); err != nil {
		return err
	}
	if enforced {
		defer warnOfClosedWays()
	}
	fmt.Fprintln(stdout, "all changes to /etc have been undone: logins and sudo work as they did before pim-ssh")
	printEffectiveAgain(back)
	return nil
}

// warnOfClosedWays is for whoever got root through pim-ssh: the keys and sudo rules from before it may be long gone.
func warnOfClosedWays() {
	fmt.Fprintln(os.Stderr, "pim-hostd: grants and break-glass keys no longer give access to this host; before you log "+
		"out, check from another terminal that you can log in and become root without them")
}

// printEffectiveAgain lists the sudo rules that had no effect while this host enforced. Somebody may have added them
// meanwhile.
func printEffectiveAgain(rules []string) {
	for _, rule := range rules {
		fmt.Fprintln(stdout, "in effect again:", rule)
	}
}
