package doctor

import (
	"bytes"
	"cmp"
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// CheckCommands finds the accounts in which a login may not be limited to one command. That needs what recording needs,
// and leaves no room for doubt: the agent can end a login that is not recorded, but cannot undo another command. The
// findings are only warnings, because nobody may ever request a command on this host, unless a role allows nothing else.
func CheckCommands(ctx context.Context, p HostState) []Finding {
	if p.Unread != nil || len(p.host().Logins) == 0 {
		return nil
	}
	found := checkRecorderRunsFirst(ctx, p, p.host().Logins)
	for i, f := range found {
		_, found[i].What, _ = strings.Cut(f.What, ": ")
	}
	for _, account := range p.host().Logins {
		name := string(account)
		if r := cmp.Or(refusalOfShell(ctx, name), p.refusalOfMatches(ctx, name)); r.why != "" {
			found = append(found, Finding{Where: name, Account: account, What: r.why, Next: r.next})
		}
	}

	for i, f := range found {
		found[i] = finding.New(finding.CommandsRefused, f.Where, "pim-ssh run is refused: "+f.What, f.Next)
		found[i].Account = f.Account
		if p.needsCommands(f.Account) {
			found[i].Kind = finding.Unfit
		}
	}
	return finished(finding.Distinct(found))
}

// needsCommands reports whether a role with commands_only gives the account on this host. An empty account means any.
func (p HostState) needsCommands(account statement.Account) bool {
	for _, role := range p.Chain.Current().Roles {
		givesAccount := account == "" || slices.Contains(role.Accounts, account)
		if role.CommandsOnly && givesAccount && role.Hosts.Selects(p.Host.Name, p.Host.Labels) {
			return true
		}
	}
	return false
}

// knownShell matches the system's shells that run only their -c argument, and find a user's startup files through HOME.
var knownShell = regexp.MustCompile(`^(/usr)?/bin/(sh|bash|dash|zsh|ksh|ksh93|mksh|tcsh|fish)$`)

// refusalOfShell refuses every other shell, and a script that has taken the place of one. sshd starts pim-record with
// `SHELL -c`, and a wrapper that ignores -c gives the client a shell instead.
func refusalOfShell(ctx context.Context, account string) refusal {
	passwd := system.ParsePasswd(readLogin(ctx, account).passwd)
	if len(passwd) == 0 {
		return refusal{why: "cannot look up the shell of " + account, next: "getent passwd " + account}
	}
	shell := cmp.Or(passwd[0].Shell, "/bin/sh")
	program, _ := filepath.EvalSymlinks(shell) // after an error, the path is empty and does not match
	code, _ := system.ReadRegular(program)
	if knownShell.MatchString(program) && bytes.HasPrefix(code, []byte("\x7fELF")) {
		return refusal{}
	}
	return refusal{why: "the shell of " + account + ", " + shell + ", is not known to run only the approved command",
		next: "usermod --shell /bin/bash " + account}
}

// refusalOfMatches refuses a setting that may apply to some connection, even if no example connection has shown it.
func (p HostState) refusalOfMatches(ctx context.Context, account string) refusal {
	groups := groupsOf(ctx, account)
	for _, s := range p.servers(ctx).Servers {
		all, _ := sshd.ReadConfig(s.ConfigFile()) // checkRecordedLogins reports the error
		for _, d := range append(s.Options(), all...).Conditional(account, groups) {
			have := sshd.Settings{d.Keyword: strings.Fields(strings.ReplaceAll(d.Value, `"`, ""))}
			if setting := cmp.Or(overrulesRecorder(have), letsCodeRunFirst(have)); setting != "" {
				return refusal{why: "sshd has " + setting + " for some connections",
					next: "remove " + d.Where() + ", or put it in a Match block with User *,!" + account + "; then reload sshd"}
			}
		}
	}
	return refusal{}
}
