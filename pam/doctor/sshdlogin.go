package doctor

import (
	"context"
	"os"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/sshd"
	"pim-ssh/pam/system"
)

// sshdRefusals returns, for each account that no certificate of our CAs could log in to, the setting of sshd that
// refuses it. A host does not know where people connect from. So an account that one sshd admits from one network
// counts as usable.
func (p checker) sshdRefusals(ctx context.Context, accounts []statement.Account) map[statement.Account]string {
	servers := sshd.Find(ctx, p.Platform).Servers // Findings reports what cannot be read
	refusals := map[statement.Account]string{}
	for _, account := range accounts {
		if why := p.refusalByAll(ctx, servers, string(account)); why != "" {
			refusals[account] = why
		}
	}
	return refusals
}

// refusalByAll returns the first refusal if every sshd refuses the account from everywhere. It returns "" if an sshd
// cannot be asked.
func (p checker) refusalByAll(ctx context.Context, servers []sshd.Server, account string) (first string) {
	groups := groupsOf(ctx, account)
	for _, s := range servers {
		all, err := sshd.ReadConfig(s.ConfigFile())
		if err != nil || enforce.Enforcing() && !all.IncludesOurs() {
			continue
		}
		for _, c := range all.Origins() {
			have, err := s.Settings(ctx, account, c)
			if err != nil {
				return ""
			}
			why, _ := refusalOfAccount(have, account, groups)
			if why == "" {
				why = p.refusalOfCertificates(have)
			}
			if why == "" {
				return ""
			}
			if first == "" {
				first = why
			}
		}
	}
	return first
}

// groupsOf returns the names of an account's groups, as sshd sees them.
func groupsOf(ctx context.Context, account string) []string {
	out, _ := system.Run(ctx, nil, "id", "-Gnz", "--", account) // a missing account has a finding of its own
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })
}

// refusalOfAccount returns the setting that refuses an account whatever its key. partly is a setting that refuses it
// from some addresses only, as USER@HOST does.
func refusalOfAccount(have sshd.Settings, account string, groups []string) (why, partly string) {
	hasGroup := func(pattern string) bool {
		return slices.ContainsFunc(groups, func(group string) bool { return matchesPattern(pattern, group) })
	}
	if have.Get("RefuseConnection") == "yes" { // since OpenSSH 9.9
		return "sshd's RefuseConnection keeps it out", ""
	}
	for _, pattern := range have.All("DenyUsers") {
		switch hosts, named := hostsOfUser(pattern, account); {
		case named && hosts == "*":
			return "sshd's DenyUsers " + pattern + " keeps it out", ""
		case named && !sshd.IsLoopback(hosts):
			partly = "sshd's DenyUsers " + pattern + " keeps it out"
		}
	}
	if allowed := have.All("AllowUsers"); len(allowed) > 0 && !slices.ContainsFunc(allowed, func(pattern string) bool {
		hosts, named := hostsOfUser(pattern, account)
		return named && !sshd.IsLoopback(hosts)
	}) {
		return "sshd's AllowUsers does not name it", ""
	}
	if i := slices.IndexFunc(have.All("DenyGroups"), hasGroup); i >= 0 {
		return "sshd's DenyGroups " + have.All("DenyGroups")[i] + " keeps it out", ""
	}
	if allowed := have.All("AllowGroups"); len(allowed) > 0 && !slices.ContainsFunc(allowed, hasGroup) {
		return "sshd's AllowGroups names none of its groups", ""
	}
	return "", partly
}

// hostsOfUser reports whether a pattern USER or USER@HOSTS names an account, and from which hosts.
func hostsOfUser(pattern, account string) (hosts string, named bool) {
	at := strings.LastIndex(pattern, "@")
	if at < 0 {
		return "*", matchesPattern(pattern, account)
	}
	return pattern[at+1:], matchesPattern(pattern[:at], account)
}

// matchesPattern matches like sshd, which knows only * and ?.
func matchesPattern(pattern, name string) bool {
	is, _ := path.Match(strings.NewReplacer(`\`, `\\`, "[", `\[`).Replace(pattern), name) // escaped, so well formed
	return is
}

// refusalOfCertificates returns the setting that keeps a certificate of our CAs from starting a session.
func (p checker) refusalOfCertificates(have sshd.Settings) string {
	accepted := func(ca statement.Key) bool { // of an RSA key, the algorithms have other names than the key
		return ca.Type() == "ssh-rsa" || slices.Contains(strings.Split(have.Get("CASignatureAlgorithms"), ","), ca.Type())
	}
	unreadable := func(file string) bool {
		_, err := os.Stat(file)
		return file != "none" && err != nil
	}
	switch {
	case !strings.Contains(have.Get("PubkeyAcceptedAlgorithms"), "-cert-"):
		return "sshd's PubkeyAcceptedAlgorithms has no algorithm for certificates"
	case len(p.CAs) > 0 && !slices.ContainsFunc(p.CAs, accepted):
		return "sshd's CASignatureAlgorithms does not have " + p.CAs[0].Type()
	case slices.ContainsFunc(strings.Fields(have.Get("RevokedKeys")), unreadable):
		return "sshd's RevokedKeys " + have.Get("RevokedKeys") + " is missing, so sshd refuses every key"
	case have.Get("MaxSessions") == "0":
		return "sshd's MaxSessions is 0"
	case privileges.RefusesLogins(have.Get("ForceCommand")):
		return "sshd's ForceCommand is " + have.Get("ForceCommand")
	}
	return ""
}
