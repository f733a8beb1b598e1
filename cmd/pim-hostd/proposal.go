package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
)

// hostUse is a host's recent sudo commands and logins, with its accounts and sudo rules.
type hostUse struct {
	sudo      map[sudoCommand]int
	logins    map[login]int
	inventory hostprivileges.Host
}

func readHostUse(ctx context.Context) hostUse {
	// Ignore the error. If a key cannot be read, its logins are simply listed as needing a grant.
	inventory, _ := thisMachine().Inventory(ctx)
	return hostUse{recentSudoCommands(ctx), countLogins(recentLogins(ctx)), inventory}
}

// account returns the named local account, or the zero value if there is none.
func (u hostUse) account(name statement.Account) hostprivileges.Account {
	for _, a := range u.inventory.Accounts {
		if a.Name == string(name) {
			return a
		}
	}
	return hostprivileges.Account{}
}

// proposal divides a host's recent logins and sudo commands into two groups: those that will need a grant, and
// automated jobs, for which it suggests exemptions in host.yaml.
type proposal struct {
	hostUse
	plan configfiles.Plan

	needsGrant               []string
	exempt, keys, acceptable []string // suggested items for exempt, exempt_keys and accept in host.yaml
}

// printRefused prints the recent activity that will need a grant, and suggests exemptions. It cannot leave out activity
// that already had a grant, because the journal does not show that.
func (f hostPlan) printRefused(w io.Writer, when string, use hostUse) {
	p := proposal{hostUse: use, plan: f.plan}
	p.addSudoRuns()
	p.addUnusedRules()
	p.addLogins()
	for account := range (enforce.Host{Plan: f.plan}).ManagersInUse() {
		p.accept(finding.New(finding.UserServices, account, "a user with a grant could start services that outlive it", ""))
	}

	if len(p.needsGrant) > 0 {
		fmt.Fprintf(w, "\nrecent activity on this host that requires a grant %s (some of it may have had one):\n  %s\n\n",
			when, strings.Join(p.needsGrant, "\n  "))
	}
	lines := yamlList("exempt", p.exempt) + yamlList("exempt_keys", p.keys) + yamlList("accept", p.acceptable)
	if lines != "" {
		fmt.Fprintf(w, "these look like jobs, and are refused %s; leave out any account or key that people use,\n"+
			"and merge the rest into %s:\n%s\n", when, configFileHint, lines)
	}
}

func yamlList(key string, items []string) string {
	if len(items) == 0 {
		return ""
	}
	return key + ":\n  " + strings.Join(lists.SortedSet(items), "\n  ") + "\n"
}

// addSudoRuns adds the recent sudo commands to the proposal. It lists a human user's commands as needing a grant. For a
// service account, it suggests a keep_sudoers exemption, which keeps all of the account's existing sudo rules.
//
// A narrower exemption, for just the logged commands, could break the program that uses the account. The log does not
// show whether that program needs sudo -E, or which arguments it will pass in future.
func (p *proposal) addSudoRuns() {
	runs := map[statement.Account]int{}
	shown := map[statement.Account]int{}
	for _, r := range byCount(p.sudo) {
		switch {
		case r.by == policy.BreakglassAccount: // custodians need neither a grant nor an exemption
		case !p.isService(r.by):
			// The most frequent command comes first, so a job that shares a user's account still appears.
			if shown[r.by] == 0 || (shown[r.by] < maxShownPerUser && !isBrief) {
				p.needsGrant = append(p.needsGrant, fmt.Sprintf("%s as %s, %s: %s", r.by, r.as, countText(p.sudo[r]), r.command))
			}
			shown[r.by]++
		case p.isExempt(r):
			p.acceptIfGiven(r.by)
		default:
			runs[r.by] += p.sudo[r]
		}
	}
	for account, n := range runs {
		p.exempt = append(p.exempt, p.keepSudoersItem(account, countText(n)))
		p.acceptIfGiven(account)
	}
}

// maxShownPerUser limits the sudo commands listed for each user, so that one busy user does not hide the others.
const maxShownPerUser = 5

// addUnusedRules finds service accounts that have a sudo rule but have not run sudo recently. It suggests a
// commented-out exemption for each, because the rule may be needed only rarely, for example during a failover.
func (p *proposal) addUnusedRules() {
	isKnown := map[statement.Account]bool{}
	for r := range p.sudo {
		isKnown[r.by] = true
	}
	for _, e := range p.plan.Exempt {
		isKnown[e.Account] = true
	}
	for _, rule := range p.inventory.Sudo {
		account := statement.Account(rule.Who)
		if !isKnown[account] && !rule.Elsewhere && p.account(account).UID != 0 && p.isService(account) {
			p.exempt = append(p.exempt, "# "+p.keepSudoersItem(account, "not used recently"))
		}
	}
}

// commandsOf returns the commands of an account's sudo rules.
func (p *proposal) commandsOf(account statement.Account) (commands []string) {
	for _, rule := range p.inventory.Sudo {
		if rule.Who == string(account) || rule.Names(p.account(account)) == hostprivileges.Yes {
			commands = append(commands, rule.Commands...)
		}
	}
	return commands
}

// keepSudoersItem returns a keep_sudoers item for host.yaml, with a comment that shows what the account's rules allow.
func (p *proposal) keepSudoersItem(account statement.Account, used string) string {
	commands := p.commandsOf(account)
	allows := cmp.Or(strings.Join(commands, ", "), "what sudo -l lists")
	if slices.Contains(commands, "ALL") {
		allows = "ALL COMMANDS"
	}
	return fmt.Sprintf("- {account: %q, keep_sudoers: true}  # %s; allows %s", account, used, shortComment(allows))
}

func shortComment(s string) string { return text.Shorten(hostprivileges.Escape(s), 80) }

// addLogins suggests exemptions for the keys that recently logged in to accounts that will need a grant.
func (p *proposal) addLogins() {
	for _, l := range byCount(p.logins) {
		if !slices.Contains(p.plan.GrantOnly, l.account) {
			continue
		}
		if err := p.addKey(l); err != nil {
			p.needsGrant = append(p.needsGrant, fmt.Sprintf("ssh as %s by %s, %s: %s", l.account, l.how,
				countText(p.logins[l]), hostprivileges.Escape(err.Error())))
		}
	}
}

var (
	tunnelOption      = regexp.MustCompile(`(?i)^(permitopen|permitlisten|port-forwarding|tunnel)`)
	restrictingOption = regexp.MustCompile(`(?i)^(restrict|no-pty|no-port-forwarding)$`)
)

// addKey proposes an exemption for the key of a login, or returns why the login cannot be exempt.
func (p *proposal) addKey(l login) error {
	wasUsed := func(key statement.Key) bool { return l.how == "publickey "+key.Fingerprint() }
	if slices.ContainsFunc(p.plan.PeoplesKeys, wasUsed) {
		return errors.New("the key belongs to a user")
	}
	if slices.ContainsFunc(p.plan.ExemptKeys, func(k policy.ExemptKey) bool { return k.Account == l.account && wasUsed(k.Key) }) {
		return nil
	}

	lines := p.account(l.account).Keys
	i := slices.IndexFunc(lines, func(line hostprivileges.Key) bool { return wasUsed(statement.Key(line.Key)) })
	if i < 0 {
		return errors.New("this is not a key in its authorized_keys")
	}
	key, err := lines[i].Exemption(string(l.account))
	if err != nil {
		return err
	}
	if slices.ContainsFunc(lines[i].Options, tunnelOption.MatchString) {
		return errors.New("an exemption cannot limit a tunnel: move the key to an account that no role gives")
	}

	fields := fmt.Sprintf("command: %q", key.Command)
	comment := shortComment(cmp.Or(lines[i].Comment, key.Key.Fingerprint()))
	if key.AnyCommand {
		if slices.ContainsFunc(lines[i].Options, restrictingOption.MatchString) {
			comment += "; UNLIKE TODAY, this allows both a terminal and port forwarding"
		}
		if !p.isService(l.account) {
			return errors.New("users run sudo from this account, so a job's key needs a fixed command")
		}
		fields = "any_command: true"
		p.acceptIfGiven(l.account)
	}
	if key.From != "" {
		fields += fmt.Sprintf(", from: %q", key.From)
	}
	p.keys = append(p.keys, fmt.Sprintf("- {account: %q, %s, key: %q}  # %s; %s", l.account, fields, key.Key,
		countText(p.logins[l]), comment))
	return nil
}

// acceptIfGiven suggests an item for the "accept" list in host.yaml, if a role lets users log in to this exempt
// account. Those users could use the account's exemption too, and the admin must explicitly accept that risk.
func (p *proposal) acceptIfGiven(account statement.Account) {
	if slices.Contains(p.plan.GrantOnly, account) {
		p.accept(configfiles.ReachableExemption(account))
	}
}

func (p *proposal) accept(f finding.Finding) {
	if !p.plan.Accepts(f) {
		p.acceptable = append(p.acceptable, fmt.Sprintf("- %q  # %s", f.Name(), f.What))
	}
}

// isService guesses whether an account is a service account. It returns true unless there are signs that humans log in
// to the account. A cloud image's default account, for example, is used by humans.
func (p *proposal) isService(account statement.Account) bool {
	_, invalid := statement.ParseAccount(string(account))
	if invalid != nil || slices.Contains(p.plan.People, account) || slices.Contains(p.plan.SudoFrom, account) {
		return false
	}
	// Treat root as a service account. Do the same for an account that a role gives access to, such as postgres, unless
	// its sudo rules allow ALL commands. Such a rule suggests that the account is meant for humans.
	if account == "root" || (slices.Contains(p.plan.GrantOnly, account) && !slices.Contains(p.commandsOf(account), "ALL")) {
		return true
	}

	local := p.account(account)
	hasUsersKey := slices.ContainsFunc(local.Keys, func(line hostprivileges.Key) bool {
		return slices.Contains(p.plan.PeoplesKeys, statement.Key(line.Key))
	})
	isInDirectory := p.plan.HasDirectory && local.Name == ""
	return !hasUsersKey && !isInDirectory && string(account) != os.Getenv("SUDO_USER")
}

func (p *proposal) isExempt(r sudoCommand) bool {
	matches := func(pattern policy.Pattern) bool { return patternMatches(pattern, r.command) }
	return slices.ContainsFunc(p.plan.Exempt, func(e configfiles.Exempt) bool {
		isListed := slices.Contains(e.Commands, policy.Command(r.command)) || slices.ContainsFunc(e.Patterns, matches)
		return e.Account == r.by && (e.KeepsSudoers || (isListed && e.As == r.as && !r.hasExtras))
	})
}
