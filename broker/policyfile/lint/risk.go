package lint

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Level says how much harm the holder of a role can do.
type Level string

// The risk levels of a role.
const (
	High   Level = "high"   // root, or control of the fleet
	Medium Level = "medium" // broad access short of root, such as a shell in a shared account
	Low    Level = "low"    // fixed commands, or the user's own account
)

// Rank is 1 for Low to 3 for High, and 0 for no level.
func (l Level) Rank() int { return 1 + slices.Index([]Level{Low, Medium, High}, l) }

// Risk says how dangerous a role is, and why. The rating uses only the policy, which does not show what an account or a
// script can really do on a host.
type Risk struct {
	Level Level
	Why   string
}

// RiskOf rates a role by the most dangerous access that the role gives. It returns the zero Risk if the policy has no
// such role.
func RiskOf(doc *policy.Document, name statement.RoleName) Risk {
	role, known := doc.Roles[name]
	if !known {
		return Risk{}
	}
	return RiskOfRole(doc, role)
}

// RiskOfRole is RiskOf for a role that the policy need not contain.
func RiskOfRole(doc *policy.Document, role policy.Role) Risk {
	if how := givesRoot(role); how != "" {
		if why := givesEverything(strings.TrimPrefix(how, "sudo ")); why != "" {
			how += " (" + why + ")"
		}
		return Risk{High, "can run anything as root through " + how + ", and changes can outlive the grant"}
	}

	accounts := ShellAccounts(role)
	if account, other := sharedWithRoot(doc, role, accounts); other != "" {
		return Risk{High, fmt.Sprintf("can lead to root by changing the files of %s, an account that role %s also uses", account, other)}
	}

	switch {
	case role.Admin == statement.Operator:
		return Risk{High, "an operator can add and remove hosts, and revoke any grant"}
	case role.Admin != "":
		return Risk{Medium, "an auditor can read the whole audit log"}
	case len(accounts) > 0:
		return Risk{Medium, fmt.Sprintf("can do anything that the account %s can", accounts[0])}
	case len(role.Groups) > 0:
		return Risk{Medium, fmt.Sprintf("can do anything that the group %s can", role.Groups[0])}
	case len(role.Permit) > 0:
		return Risk{Medium, "allows SSH " + string(role.Permit[0])}
	case slices.ContainsFunc(role.Sudo, func(r policy.SudoRule) bool { return slices.ContainsFunc(r.Commands, startsPager) }):
		return Risk{Medium, "a sudo command lacks --no-pager, and the pager of an old systemd can start a shell"}
	case len(role.Sudo) > 0:
		return Risk{Low, "sudo allows only fixed commands, and none is known to start a shell"}
	}
	return Risk{Low, "gives no account other than the user's own"}
}

// ShellAccounts returns the accounts in which a role's holder can run arbitrary commands, either by logging in with SSH
// or through sudo. The result is sorted, and leaves out the holder's personal account.
func ShellAccounts(role policy.Role) []statement.Account {
	accounts := slices.Clone(role.Accounts)
	for _, rule := range role.Sudo {
		if slices.ContainsFunc(rule.Commands, allowsAnyCommand) {
			accounts = append(accounts, rule.As)
		}
	}
	return lists.SortedSet(accounts)
}

func allowsAnyCommand(command policy.Command) bool {
	return command == policy.All || givesEverything(string(command)) != ""
}

func startsPager(command policy.Command) bool {
	words := strings.Split(string(command), " ")
	program := path.Base(words[0])
	prints := func(verb string) bool {
		return verb == "status" || verb == "show" || verb == "cat" || strings.HasPrefix(verb, "list-")
	}
	return !slices.Contains(words, "--no-pager") && (program == "journalctl" || (program == "systemctl" && slices.ContainsFunc(words, prints)))
}

// sharedWithRoot checks whether one of the given accounts is also used to become root on this role's hosts. That is so
// if some role's holders log in to the account (its sudo_from), and get root from there with sudo. It returns the
// account and the name of that role, or empty strings.
func sharedWithRoot(doc *policy.Document, role policy.Role, accounts []statement.Account) (statement.Account, statement.RoleName) {
	found := map[statement.RoleName]statement.Account{}
	for name, other := range doc.Roles {
		if slices.Contains(accounts, other.SudoFrom) && GivesRoot(policy.Role{Sudo: other.Sudo}) && role.Hosts.MayOverlap(other.Hosts) {
			found[name] = other.SudoFrom
		}
	}
	if len(found) == 0 {
		return "", ""
	}
	first := slices.Min(slices.Collect(maps.Keys(found)))
	return found[first], first
}
