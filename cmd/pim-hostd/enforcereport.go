package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/agent/blocklist"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/privileges"
)

// maxShown limits the logins that are printed.
const maxShown = 20

// printFirstEnforce prints what changed, what is refused from now on, and how to get back in.
func (f hostPlan) printFirstEnforce(ctx context.Context, w, warn io.Writer, before hostUse) {
	if !isBrief {
		fmt.Fprintf(w, "changed: %s\n", strings.Join(enforce.Host{Plan: f.plan}.Changes(), ", "))
	}
	if host, err := (enforce.Host{Plan: f.plan}).WithAccounts(); err == nil {
		for _, c := range host.Overrides(ctx) {
			fmt.Fprintf(w, "%s: %s\n", c.Where, c.What)
		}
	}
	f.printRefused(w, "from now on", before)
	f.printUnlistedLogins(ctx, w, "from now on")
	f.printCrontabs(w, "from now on")
	f.printSSMUser(ctx, w, "from now on")
	f.printWaysToRoot(ctx, w)

	fmt.Fprintln(w, "\nif you are locked out:")
	if b := f.plan.Breakglass; b != nil {
		fmt.Fprintf(w, "  break-glass, with %d of the custodian keys (%s): pim-ssh breakglass open %s --key FILE\n", b.Needed,
			text.Join(lists.SortedKeys(b.Custodians), ", "), f.host)
	}
	if f.isConsoleOpen(ctx) {
		fmt.Fprintln(w, "  log in with root's password at this machine's console")
	}
	fmt.Fprintln(w, "  once you are in, to undo all of this: sudo pim-hostd observe")

	if f.plan.Breakglass == nil {
		fmt.Fprintf(warn, "pim-hostd: the policy has no break-glass custodians, so while the brokers or the agent "+
			"are down, nobody can become root on %s over ssh\n"+
			"  try: pim-ssh breakglass keygen NAME, once for each custodian\n", f.host)
	}
	for _, closed := range doctor.CheckConsole(ctx, f.plan, time.Now()) {
		fmt.Fprintf(warn, "pim-hostd: %s\n", closed.What)
		if f.plan.Breakglass == nil {
			fmt.Fprintln(warn, "  try:", closed.Next)
		}
	}
}

// isConsoleOpen reports whether root can really log in at the console. It passes an empty plan, because with the real
// plan CheckConsole would hide any problem that is listed under "accept" in host.yaml.
func (f hostPlan) isConsoleOpen(ctx context.Context) bool {
	return f.plan.Console != policy.ConsoleRefuses && doctor.CheckConsole(ctx, configfiles.Plan{}, time.Now()) == nil
}

// checkWayBack returns an error if nobody could become root here during an outage.
func (f hostPlan) checkWayBack(ctx context.Context) error {
	if f.plan.Breakglass != nil || f.isConsoleOpen(ctx) {
		return nil
	}
	return errors.New("the policy has no break-glass custodians, and root cannot log in at the console, so nobody could " +
		"become root while the brokers or the agent are down; to add custodians, see: pim-ssh doctor")
}

// printCrontabs tells root how to manage the cron jobs of the accounts that enforce adds to cron.deny.
func (f hostPlan) printCrontabs(w io.Writer, when string) {
	accounts := lists.Without(f.plan.GrantOnly, "root")
	if _, err := exec.LookPath("crontab"); err == nil && len(accounts) > 0 && !isBrief {
		fmt.Fprintf(w, "crontab refuses %s %s, even with root's crontab -u; their jobs in /var/spool/cron keep running\n"+
			"  add new ones to /etc/cron.d (in Ansible: cron_file)\n", text.Join(accounts, ", "), when)
	}
}

// printSSMUser warns that Session Manager's shell loses its sudo rule. It goes by the agent, because the agent creates
// the account and the rule only at the first session, which may be the one in an emergency.
func (f hostPlan) printSSMUser(ctx context.Context, w io.Writer, when string) {
	isSSM := func(a privileges.CloudAgent) bool { return a.Name == privileges.SSMAgent }
	isKept := func(e configfiles.Exempt) bool { return e.Account == "ssm-user" && e.KeepsSudoers }
	if slices.ContainsFunc(thisMachine().CloudAgents(ctx), isSSM) && !slices.ContainsFunc(f.plan.Exempt, isKept) {
		fmt.Fprintf(w, "sudo refuses ssm-user %s, so a shell from AWS Session Manager cannot become root\n"+
			"  to keep that way back in, though only while pim-hostd runs, merge into %s: "+
			"exempt: [{account: ssm-user, keep_sudoers: true}]\n", when, configFileHint)
	}
}

// printWaysToRoot lists the ways in which someone can still become root without a grant. It leaves out the exemptions
// in host.yaml. It also leaves out setuid programs, because searching the disks for them can take minutes.
func (f hostPlan) printWaysToRoot(ctx context.Context, w io.Writer) {
	m := thisMachine()
	m.GrantOnly = text.Strings(f.plan.GrantOnly)
	found, err := m.StandingPrivileges(ctx, configurationOf(f.plan.Exempt, f.plan.Accept), privileges.Snapshot{})
	list := ""
	for _, p := range found {
		switch removal := text.Printable(m.HowToRemove(ctx, p)); {
		case removal == "":
		case p.Kind == hostprivileges.KindCloudAgent:
			list += fmt.Sprintf("  %s\n    try: %s\n    to accept it, merge into %s: accept: [\"%s %s\"]\n", p, removal,
				configFileHint, finding.CloudAgent, p.Subject)
		default:
			list += fmt.Sprintf("  %s\n    to remove it: %s\n", p, removal)
		}
	}
	if err != nil {
		list += "  perhaps more, because the scan failed: " + text.Printable(err.Error()) + "\n"
	}
	if list != "" {
		fmt.Fprint(w, "\nthese still give root without a grant; the list has only the ways that we know "+
			"(for a full scan: pim-hostd standing):\n", list)
	}
}

func countText(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprint(n, " times")
}

// byCount returns the keys, the most frequent first.
func byCount[K comparable](seen map[K]int) []K {
	return slices.SortedFunc(maps.Keys(seen), func(a, b K) int {
		return cmp.Or(seen[b]-seen[a], strings.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	})
}

// printUserServices lists the systemd user services of accounts that require a grant. It leaves out the services that
// host.yaml accepts.
func printUserServices(w io.Writer, verb string, p configfiles.Plan) {
	managers := enforce.Host{Plan: p}.ManagersInUse()
	for _, account := range lists.SortedKeys(managers) {
		fmt.Fprintf(w, "%s: %s\n", verb, managers[account])
	}
}

func grantOnlyNames(p configfiles.Plan) string {
	if len(p.GrantOnly) == 0 {
		return "no account (no role applies to this host)"
	}
	return text.Join(p.GrantOnly, ", ")
}

// warnOfNotEnforcing warns that grants and break-glass keys no longer give access to this host. The admin could be locked
// out after logging out, because the keys and sudo rules that they used before pim-ssh may have been removed long ago.
// It also names the blocked keys, which this host no longer refuses.
func warnOfNotEnforcing() {
	fmt.Fprintln(os.Stderr, "pim-hostd: grants and break-glass keys no longer give access to this host; before you log "+
		"out, check from another terminal that you can log in and become root without them")
	if keys := blocklist.Describe(stateDir, runDir); len(keys) > 0 {
		fmt.Fprintf(os.Stderr, "pim-hostd: these blocked keys work again wherever an authorized_keys file lists them, so "+
			"remove them there:\n  %s\n", strings.Join(keys, "\n  "))
	}
}

// printEffectiveAgain lists the sudo rules that take effect now that the host has stopped enforcing. They may include
// rules that somebody added while the host was enforcing.
func printEffectiveAgain(rules []string) {
	for _, rule := range rules {
		fmt.Fprintln(stdout, "in effect again:", rule)
	}
}
