package doctor

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/system"
)

// CheckLogins finds problems that make logins fail despite a grant. The agent blocks no access because of these
// findings, except commands if a check cannot finish.
func CheckLogins(ctx context.Context, p HostState) []Finding {
	if p.Unread != nil {
		return nil
	}
	return finished(slices.Concat(checkAccounts(ctx, p), checkOwnLogins(ctx, p), checkBindings(), checkListening(ctx, p),
		checkHostKeys(ctx, p), checkSudoProgram(ctx, p)))
}

// checkAccounts finds the accounts that a role logs in as here, and that the host would refuse despite a grant.
func checkAccounts(ctx context.Context, p HostState) []Finding {
	var found []Finding
	host := checker{p.host()}
	servers := p.servers(ctx).Servers // the Findings function reports any sshd that cannot be read
	for _, account := range host.Logins {
		name := string(account)
		why, next := readLogin(ctx, name).refusal(dayOf(p.Now()))
		what := "grants cannot be used to log in as "
		if why == "" {
			r := host.refusalByAll(ctx, servers, name, groupsOf(ctx, name))
			why = r.why
			next = cmp.Or(r.next, "change that setting in /etc/ssh/sshd_config or sshd_config.d; then: "+
				"sshd -t && systemctl reload "+p.Platform.SSH.ShortName())
			if r.partial {
				what = "some grants cannot be used to log in as "
			}
		}
		if why == "" {
			why, next = p.pamRefusal(name)
		}
		if why != "" && ctx.Err() == nil {
			found = append(found, finding.New(finding.AccountUnusable, name, what+name+": "+why, next))
		}
	}
	return found
}

// dayOf counts days from 1970, like shadow(5).
func dayOf(t time.Time) int { return int(t.Unix() / int64(statement.Day)) }

// login holds an account's passwd and shadow entries from the name service.
type login struct {
	name           string
	passwd, shadow string // the account's lines; "" if it has none
}

func readLogin(ctx context.Context, name string) login {
	line := func(database string) string {
		out, _ := system.Run(ctx, nil, "getent", database, name) // empty output means that there is no such account
		return strings.TrimSpace(string(out))
	}
	return login{name, line("passwd"), line("shadow")}
}

// Fields of shadow(5).
const changedField, maxAgeField, expiresField = 2, 4, 7

// days returns a numeric field of the account's shadow entry, or -1 if it is not set.
func (l login) days(field int) int {
	if n, err := strconv.Atoi(strings.Split(l.shadow+"::::::::", ":")[field]); err == nil {
		return n
	}
	return -1
}

// refusal says why the login fails and what to do; "" if it does not.
func (l login) refusal(today int) (why, next string) {
	accounts := system.ParsePasswd(l.passwd)
	changed := l.days(changedField)
	maxAge := l.days(maxAgeField)
	expires := l.days(expiresField)
	switch {
	case len(accounts) == 0:
		return "the account does not exist", "create it, or remove this host from the role"
	case accounts[0].Name != l.name:
		return "on this host the name is spelled " + accounts[0].Name, "use that spelling in policy.yaml"
	case privileges.RefusesLogins(accounts[0].Shell):
		return "its shell is " + accounts[0].Shell, "usermod --shell /bin/bash " + l.name
	case accounts[0].Shell != "" && !isProgram(accounts[0].Shell): // no shell means /bin/sh
		return "its shell " + accounts[0].Shell + " is missing or cannot be run", "usermod --shell /bin/bash " + l.name
	case expires >= 0 && today >= expires:
		return "the account has expired", "chage -E -1 " + l.name
	case changed == 0 || (changed > 0 && maxAge >= 0 && today > changed+maxAge):
		return "its password has expired", "chage -d -1 -M -1 " + l.name
	}
	return "", ""
}

func isProgram(file string) bool {
	info, err := os.Stat(file)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}
