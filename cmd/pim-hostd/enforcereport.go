package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
)

// maxShown limits the commands and logins that are printed.
const maxShown = 20

// printFirstEnforce prints what changed, what is refused from now on, and how to get back in.
func (f hostPlan) printFirstEnforce(ctx context.Context, w, warn io.Writer) {
	fmt.Fprintf(w, "changed: %s\n", strings.Join(enforce.Host{Plan: f.plan}.Changes(), ", "))
	if host, err := (enforce.Host{Plan: f.plan}).WithAccounts(); err == nil {
		for _, c := range host.Overrides(ctx) {
			fmt.Fprintf(w, "%s: %s\n", c.Where, c.What)
		}
	}
	f.printRefused(w, "from now on", recentSudoCommands(ctx), recentLogins(ctx))
	f.printUnlistedLogins(ctx, w, "from now on")
	fmt.Fprintln(w, "\nif you are locked out:")
	if b := f.plan.Breakglass; b != nil {
		fmt.Fprintf(w, "  break-glass, with %d of the custodian keys (%s): pim-ssh breakglass open %s --key FILE\n", b.Needed,
			text.Join(slices.Sorted(maps.Keys(b.Custodians)), ", "), f.host)
	}
	// Without the findings that host.yaml accepts: accepting a closed console does not open it.
	if f.plan.Console != policy.ConsoleRefuses && doctor.CheckConsole(ctx, configfiles.Plan{}, time.Now()) == nil {
		fmt.Fprintln(w, "  log in with root's password at this machine's console")
	}
	fmt.Fprintln(w, "  once you are in, to undo all of this: sudo pim-hostd observe")
	if f.plan.Breakglass == nil {
		fmt.Fprintf(warn, "pim-hostd: the policy has no break-glass custodians, so while the brokers or the agent "+
			"are down, %s\n"+
			"  try: pim-ssh breakglass keygen NAME, once for each custodian\n", f.lockedOut())
	}
	for _, closed := range doctor.CheckConsole(ctx, f.plan, time.Now()) {
		fmt.Fprintf(warn, "pim-hostd: %s\n", closed.What)
		if f.plan.Breakglass == nil {
			fmt.Fprintln(warn, "  try:", closed.Next)
		}
	}
}

// lockedOut says who has no way in if the policy has no custodians.
func (f hostPlan) lockedOut() string {
	if f.plan.Console == policy.ConsoleRefuses {
		return fmt.Sprintf("nobody can become root on %s, not even at its console", f.host)
	}
	return fmt.Sprintf("nobody can become root on %s over ssh", f.host)
}

// printRefused lists what people and service accounts did on this host that needs a grant under enforcement. The
// journal does not say which had one. For service accounts it prints the lines of host.yaml that would allow it.
func (f hostPlan) printRefused(w io.Writer, when string, ran map[sudoCommand]int, logins map[statement.Account]int) {
	var exempt, people []string
	for _, r := range byCount(ran) {
		command, err := policy.ParseCommand(r.command)
		switch {
		case f.isExempt(r), r.by == policy.BreakglassAccount: // custodians enter with their own keys
		case err == nil && !f.belongsToPerson(r.by) && !slices.Contains(f.plan.GrantOnly, r.by):
			exempt = append(exempt, fmt.Sprintf("  - {account: %s, as: %s, commands: [%q]}  # %s", r.by, r.as,
				command, countText(ran[r])))
		default:
			people = append(people, fmt.Sprintf("  %s as %s, %s: %s", r.by, r.as, countText(ran[r]), r.command))
		}
	}
	for _, a := range byCount(logins) {
		if slices.Contains(f.plan.GrantOnly, a) {
			people = append(people, fmt.Sprintf("  ssh as %s, %s", a, countText(logins[a])))
		}
	}
	if len(people) > 0 {
		fmt.Fprintf(w, "\n"+
			"recent activity on this host that requires a grant %s (some of it may have had one):\n"+
			"%s\n", when,
			strings.Join(people[:min(len(people), maxShown)], "\n"))
	}
	if len(exempt) > 0 {
		fmt.Fprintf(w, "\n"+
			"service accounts ran commands that are refused %s; to allow them, add this to %s:\n"+
			"exempt:\n"+
			"%s\n", when, configFileHint, strings.Join(exempt[:min(len(exempt), maxShown)], "\n"))
	}
}

func countText(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprint(n, " times")
}

func (f hostPlan) belongsToPerson(account statement.Account) bool {
	for _, person := range f.doc.People {
		if person.Account == account {
			return true
		}
	}
	isInDirectory := f.plan.HasDirectory && !system.IsLocalSystemAccount(string(account))
	return isInDirectory || string(account) == os.Getenv("SUDO_USER")
}

func (f hostPlan) isExempt(r sudoCommand) bool {
	return slices.ContainsFunc(f.plan.Exempt, func(e configfiles.Exempt) bool {
		return e.Account == r.by && e.As == r.as && (slices.Contains(e.Commands, policy.Command(r.command)) ||
			slices.ContainsFunc(e.Patterns, func(p policy.Pattern) bool { return patternMatches(p, r.command) }))
	})
}

// byCount returns the keys, the most frequent first.
func byCount[K comparable](seen map[K]int) []K {
	return slices.SortedFunc(maps.Keys(seen), func(a, b K) int {
		return cmp.Or(seen[b]-seen[a], strings.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	})
}

// printUserServices names the user services of grant-only accounts that host.yaml does not accept.
func printUserServices(w io.Writer, verb string, p configfiles.Plan) {
	for _, line := range (enforce.Host{Plan: p}).ManagersInUse() {
		fmt.Fprintf(w, "%s: %s\n", verb, line)
	}
}

func grantOnlyNames(p configfiles.Plan) string {
	if len(p.GrantOnly) == 0 {
		return "no account (no role applies to this host)"
	}
	return text.Join(p.GrantOnly, ", ")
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
