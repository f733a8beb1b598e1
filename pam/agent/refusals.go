package agent

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/system"
)

// This file words refusals for users, and suggests a command to try. Nothing in it returns a verdict, so it cannot
// allow a session.

// hintFor returns the advice to show with a refusal. A few errors always get the same advice. For all others it returns
// the hint argument.
func hintFor(why error, hint string) string {
	switch {
	case errors.As(why, new(ledger.StaleError)):
		return ledger.StaleHint
	case errors.Is(why, errCannotRecord):
		return "pim-ssh host list, and tell an operator"
	case errors.Is(why, ledger.ErrCopy):
		return "log in to the original machine, and tell an operator"
	}
	return hint
}

const missingAccountHint = "ask a steward to add own_account: create or sudo_from to the role"

// maxText is the maximum length of a refusal message. It keeps the whole answer well below the protocol's size limit,
// wire.MaxAnswer.
const maxText = 600

// refusalText formats a refusal as one line, with the reason and a command to try. `pim-ssh sudo` of every release
// splits the line at the prefix and at "; try: ", so those must not change.
func refusalText(r verdict) string {
	s := "pim-ssh: " + r.why.Error()
	if r.hint != "" {
		s += "; try: " + r.hint
	}
	return text.Shorten(text.Printable(s), maxText)
}

// RefusalText returns the line that a refused user sees: the reason and a command to try.
func RefusalText(why error, hint string) string { return refusalText(deny(why, hint)) }

// suggestCommand returns a `pim-ssh request` command for a refused user to try. After a sudo refusal, set login to the
// account that ran sudo, to find a role that gives it sudo. After an SSH refusal, set account to the target account, to
// find a role that allows logging in to it.
func (a *Agent) suggestCommand(login, account statement.Account) string {
	s := a.Snapshot()
	if s.Removed != nil {
		return "ask an operator: this machine was removed from the deployment"
	}

	doc := s.Chain.Current()
	ownsLogin := func(p statement.Person) bool { return doc.People[p].Account == login }
	mayBeInDirectory := len(doc.Issuers) > 0 && !doc.AccountIsTaken(login)
	var fitting []statement.RoleName
	for name, role := range doc.Roles {
		if !role.Hosts.Selects(s.Host.Name, s.Host.Labels) || (account != "" && !slices.Contains(role.Accounts, account)) {
			continue
		}
		if login == "" || role.SudoFrom == login || (role.SudoFrom == "" && len(role.Sudo) > 0 &&
			(slices.ContainsFunc(doc.Members(role.Eligible), ownsLogin) || (mayBeInDirectory && IsForDirectory(doc, role)))) {
			fitting = append(fitting, name)
		}
	}

	if len(fitting) == 0 {
		return "pim-ssh roles"
	}
	easiest := slices.MinFunc(fitting, func(x, y statement.RoleName) int {
		return cmp.Or(effort(doc.Roles[x])-effort(doc.Roles[y]), cmp.Compare(x, y))
	})
	if doc.Roles[easiest].CommandsOnly && account != "" {
		return fmt.Sprintf("pim-ssh run %s@%s -- COMMAND", account, s.Host.Name)
	}
	return fmt.Sprintf("pim-ssh request %s@%s", easiest, s.Host.Name)
}

// effort orders roles for a suggestion. An emergency role comes last, because it raises an alert.
func effort(role policy.Role) int {
	switch {
	case role.Emergency:
		return 3
	case role.CommandsOnly:
		return 2
	case role.Approvals.None:
		return 0
	}
	return 1
}

// IsForDirectory reports whether the role is open to SSO users who are not listed in the policy, and whose identity
// provider supplies a Unix account name for them.
func IsForDirectory(doc *policy.Document, role policy.Role) bool {
	return slices.ContainsFunc(policy.DirectoryGroups(role.AskerNames()), func(group policy.Name) bool {
		return doc.Issuers[doc.IssuerOf(group)].Account != ""
	})
}

// whyNotService returns the refusal message and hint for a PAM service other than sshd and sudo, such as su. Those
// services are refused because their processes would run outside any grant's systemd unit.
func (a *Agent) whyNotService(service string, account statement.Account) (hint string, why error) {
	host := a.ledger.Host().Name
	doc := a.Policy()
	switch {
	case service == "polkit-1" || service == "doas":
		return "pim-ssh sudo COMMAND", fmt.Errorf("%s gives no privileges on this host: they require a grant, and grants "+
			"work only with ssh and sudo", service)
	case a.isPersonal(account):
		return "ssh " + text.ShellWord(fmt.Sprintf("%s@%s", account, host)),
			fmt.Errorf("%s cannot be used as %q while a grant adds that account to a Unix group: only ssh "+
				"and sudo can", service, account)
	case service == "login" && account == "root" && doc.Console == policy.ConsoleRefuses && doc.Breakglass != nil:
		return fmt.Sprintf("break-glass, with the custodians' keys: ssh %s@%s", policy.BreakglassAccount, host),
			errors.New("the policy does not allow root to log in at this machine's console")
	default:
		return a.suggestCommand(account, ""),
			fmt.Errorf("%s cannot be used to become %q: that account requires a grant, and grants work only "+
				"with ssh and sudo", service, account)
	}
}

// whyOtherSudoCaller explains a sudo refusal when the caller has a grant, but its sudo rules work only from another
// account. In any other case it returns nil.
func (a *Agent) whyOtherSudoCaller(name statement.Account, p *system.Peer) (grant broker.Stem, hint string, why error) {
	g, inside := a.grantOfProcess(p)
	if !inside || len(g.Sudo) == 0 || g.SudoCaller() == name || !a.isGrantOnly(name) {
		return "", "", nil
	}
	return g.Stem, a.wayToSudoCaller(g.Grant),
		fmt.Errorf("the sudo rules of %s work from the account %s, not from %s", g.Role, g.SudoCaller(), name)
}

// wayToSudoCaller returns the ssh command for logging in to the account from which a grant's sudo rules work. It
// returns other advice if that account does not exist, or if the user is an SSO user with no grant that allows logging
// in to it.
func (a *Agent) wayToSudoCaller(g broker.Grant) string {
	_, listed := a.Policy().People[g.Person]
	opens := func(other broker.Grant) bool { return ledger.SameHolder(g, other) && other.OpensOwn(g.Account) }
	if !listed && g.SudoFrom == "" && len(a.ledger.FindAmong(a.openGrants.forHolder(g.Account), opens)) == 0 {
		return "pim-ssh roles (none of your grants allows logging in to that account)"
	}
	if _, err := a.config.Lookup(g.SudoCaller()); errors.Is(err, system.ErrNoAccount) && g.SudoFrom == "" {
		return "that account does not exist on this host; " + missingAccountHint
	}
	return "ssh " + text.ShellWord(fmt.Sprintf("%s@%s", g.SudoCaller(), a.ledger.Host().Name))
}
