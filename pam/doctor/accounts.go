package doctor

import (
	"context"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/privileges"
)

// login is what decides, apart from pim-ssh, whether somebody can log in to an account.
type login struct {
	name           string
	passwd, shadow string // the account's lines; "" if it has none
	groups         []string
	sshd           string // the output of sshd -T
}

// checkAccounts finds the accounts that a role logs in as here, and that the host would refuse despite a grant.
func checkAccounts(ctx context.Context, p HostState) []Finding {
	accounts := map[statement.Account]bool{}
	for _, role := range p.Chain.Current().Roles {
		for _, account := range role.Accounts {
			accounts[account] = accounts[account] || role.Hosts.Selects(p.Host.Name, p.Host.Labels)
		}
	}
	var found []Finding
	for _, account := range slices.Sorted(maps.Keys(accounts)) {
		if !accounts[account] {
			continue
		}
		today := int(p.Now().Unix() / int64(statement.Day))
		if why, next := readLogin(ctx, string(account)).refusal(today); why != "" && ctx.Err() == nil {
			found = append(found, finding("account_unusable", string(account),
				"no grant can log in as "+string(account)+": "+why, next))
		}
	}
	return found
}

func readLogin(ctx context.Context, name string) login {
	output := func(tool string, args ...string) string {
		out, _ := enforce.Run(ctx, nil, tool, args...) // no output is the answer; sshd's own faults have other findings
		return strings.TrimSpace(string(out))
	}
	return login{name, output("getent", "passwd", name), output("getent", "shadow", name),
		strings.Split(output("id", "-Gnz", name), "\x00"),
		output("sshd", "-T", "-C", "user="+name+",host=localhost,addr=127.0.0.1")}
}

// refusal says why the login fails and what to do; "" if it does not. Days count from 1970.
func (l login) refusal(today int) (why, next string) {
	const changed, maxAge, expires = 2, 4, 7 // fields of shadow(5)
	entry, shadow := privileges.ParsePasswd(l.passwd), strings.Split(l.shadow+"::::::::", ":")
	days := func(field int) int {
		if n, err := strconv.Atoi(shadow[field]); err == nil {
			return n
		}
		return -1
	}
	switch {
	case len(entry) == 0:
		return "the account does not exist", "create it, or take this host out of the role"
	case entry[0].Name != l.name:
		return "this host spells it " + entry[0].Name, "write it so in policy.yaml"
	case privileges.RefusesLogins(entry[0].Shell):
		return "its shell is " + entry[0].Shell, "usermod --shell /bin/bash " + l.name
	case days(expires) >= 0 && today >= days(expires):
		return "the account has expired", "chage -E -1 " + l.name
	case days(changed) == 0 || days(changed) > 0 && days(maxAge) >= 0 && today > days(changed)+days(maxAge):
		return "its password has expired", "chage -d -1 -M -1 " + l.name
	case !l.sshdAdmits("users", l.name):
		return "sshd's AllowUsers or DenyUsers keeps it out", "change that in /etc/ssh/sshd_config"
	case !l.sshdAdmits("groups", l.groups...):
		return "sshd's AllowGroups or DenyGroups keeps it out", "change that in /etc/ssh/sshd_config, or its groups"
	}
	return "", ""
}

// sshdAdmits applies Allow… and Deny… to names. USER@HOST may admit a login, and does not deny all.
func (l login) sshdAdmits(kind string, names ...string) bool {
	matches := func(pattern string) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			is, _ := path.Match(strings.ReplaceAll(pattern, `\`, `\\`), name) // a malformed pattern matches nothing
			return is
		})
	}
	limited, allowed := false, false
	for line := range strings.SplitSeq(l.sshd, "\n") {
		switch keyword, pattern, _ := strings.Cut(line, " "); {
		case keyword == "deny"+kind && matches(pattern):
			return false
		case keyword == "allow"+kind:
			at := strings.LastIndex(pattern, "@")
			limited, allowed = true, allowed || matches(pattern) || at > 0 && matches(pattern[:at])
		}
	}
	return allowed || !limited
}
