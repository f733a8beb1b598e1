package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
)

// unattendedVariable is an environment variable that the agent sets when it runs `pim-hostd enforce`.
const unattendedVariable = "PIM_HOSTD_UNATTENDED"

// enforceHere makes this host enforce the policy in the agent's state directory.
func enforceHere(ctx context.Context, stopServices bool) error {
	config, why := currentConfig(configFile, lastConfig)
	begins := !enforce.Enforcing()
	isUnattended := os.Getenv(unattendedVariable) != ""
	if begins && isUnattended { // An admin turned enforcement off while this automatic run was waiting for the lock.
		return nil
	}
	if why != nil && begins {
		return why
	}

	f, err := planHere(config)
	if err != nil {
		return err
	}
	host := enforce.Host{Plan: f.plan, Unattended: isUnattended}
	if stopServices {
		printUserServices(stdout, "stopping", f.plan)
		host.StopServices = true
	}
	var before hostUse
	// Collect the host's recent logins and authorised keys before changing anything. Enforcing removes the key files of
	// automated jobs from sshd's configuration, so those keys could not be found afterwards.
	if begins {
		if err := checkModule(ctx); err != nil {
			return err
		}
		before = readHostUse(ctx)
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
	// Leave out the exemptions that this host's sudo would misread, so that they are not printed. WithSudo is unlikely
	// to fail, because Apply has just queried sudo in the same way.
	if fitted, _, err := host.WithSudo(ctx); err == nil {
		host = fitted
	}
	printExemptions(stdout, os.Stderr, host.Plan)
	if begins {
		f.printFirstEnforce(ctx, stdout, os.Stderr, before)
	}

	if why == nil {
		return saveConfig(configFile, lastConfig)
	}
	if isUnattended { // the policy has been applied, and the agent reports the mistake itself
		return nil
	}
	return withFallback(why)
}

// planHere returns the configuration that the stored policy and host.yaml require on this host.
func planHere(config config) (hostPlan, error) {
	agentDir, err := openAgentDir(program.NewLog())
	if err != nil {
		return hostPlan{}, err
	}
	chain, host, err := agentDir.Policy()
	if err != nil {
		return hostPlan{}, err
	}
	if agentDir.HasLostRevisions(chain) {
		return hostPlan{}, errors.New("this host has lost its newest policy revisions; wait until the agent has fetched them again")
	}

	p := configfiles.ForChain(platform, chain, host.Name, host.Labels)
	p.Exempt = config.Exempt
	p.ExemptKeys = config.ExemptKeys
	p.Accept = config.Accept
	return hostPlan{host.Name, host.Labels, p, chain.Current()}, nil
}

// enforceLimit is the timeout of `pim-hostd enforce`, including its wait for the lock. The command queries sshd for
// each account in passwd, at about 15 ms each.
const enforceLimit = 3 * time.Minute

// reapply updates /etc for a new policy if this host enforces. It runs `pim-hostd enforce` in a separate systemd unit,
// because the agent's own unit may not write to /etc.
//
// The unit has a fixed name, so that the package's removal script can stop it. If the command hangs, systemd kills it,
// which releases its lock. If systemd does not answer, the agent tries again later.
func reapply(ctx context.Context) error {
	if !enforce.Enforcing() {
		return nil
	}
	_, err := runInUnit(ctx, "pim-hostd-enforce", enforceLimit, []string{"--setenv=" + unattendedVariable + "=1"},
		platform.Programs.Hostd, "enforce")
	return err
}

// withLock calls change while no other process changes /etc.
func withLock(ctx context.Context, change func(context.Context) error) error {
	if err := os.MkdirAll(runDir, 0o755); err != nil {
		return err
	}
	lock, err := enforce.Lock(enforceLock)
	if err != nil {
		return err
	}
	defer lock.Close()
	return change(ctx)
}

// hostPlan is the configuration that the policy and host.yaml require on a host. The first run of `pim-hostd enforce`
// prints the plan's effects, so that the admin notices if enforcing locks them out.
type hostPlan struct {
	host   statement.HostName
	labels map[string]string
	plan   configfiles.Plan
	doc    *policy.Document
}
