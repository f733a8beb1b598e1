package enforce

import (
	"context"
	"net/netip"
	"os"
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/privileges"
)

// SSHDRefusals returns, for each account that no certificate of our CAs could log in to, the setting of sshd that
// refuses it. A host does not know where people connect from. So an account that one sshd admits from one network
// counts as usable.
func (p Plan) SSHDRefusals(ctx context.Context, accounts []statement.Account) map[statement.Account]string {
	servers, _ := sshds(ctx) // Findings reports what cannot be read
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
func (p Plan) refusalByAll(ctx context.Context, servers []sshd, account string) (first string) {
	groups := groupsOf(ctx, account)
	for _, s := range servers {
		all, err := directives(s.config())
		if err != nil || Enforcing() && !includesOurs(all) {
			continue
		}
		for _, c := range origins(all) {
			have, err := s.effective(ctx, account, c)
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
	out, _ := run(ctx, "id", "-Gnz", "--", account) // a missing account has a finding of its own
	return strings.FieldsFunc(out, func(r rune) bool { return r == 0 })
}

// listKeywords add up: sshd uses the values of every Match block that matches. Of other keywords it uses the first.
var listKeywords = []string{"allowusers", "denyusers", "allowgroups", "denygroups"}

// refusalOfAccount returns the setting that refuses an account whatever its key. partly is a setting that refuses it
// from some addresses only, as USER@HOST does.
func refusalOfAccount(have map[string]string, account string, groups []string) (why, partly string) {
	list := func(keyword string) []string {
		return strings.FieldsFunc(have[keyword], func(r rune) bool { return r == '\n' })
	}
	hasGroup := func(pattern string) bool {
		return slices.ContainsFunc(groups, func(group string) bool { return matchesPattern(pattern, group) })
	}
	if have["refuseconnection"] == "yes" { // since OpenSSH 9.9
		return "sshd's RefuseConnection keeps it out", ""
	}
	for _, pattern := range list("denyusers") {
		switch hosts, named := hostsOfUser(pattern, account); {
		case named && hosts == "*":
			return "sshd's DenyUsers " + pattern + " keeps it out", ""
		case named && !isLoopback(hosts):
			partly = "sshd's DenyUsers " + pattern + " keeps it out"
		}
	}
	if allowed := list("allowusers"); len(allowed) > 0 && !slices.ContainsFunc(allowed, func(pattern string) bool {
		hosts, named := hostsOfUser(pattern, account)
		return named && !isLoopback(hosts)
	}) {
		return "sshd's AllowUsers does not name it", ""
	}
	if i := slices.IndexFunc(list("denygroups"), hasGroup); i >= 0 {
		return "sshd's DenyGroups " + list("denygroups")[i] + " keeps it out", ""
	}
	if allowed := list("allowgroups"); len(allowed) > 0 && !slices.ContainsFunc(allowed, hasGroup) {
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

func isLoopback(host string) bool {
	return host == "localhost" || host == "::1" || strings.HasPrefix(host, "127.")
}

// refusalOfCertificates returns the setting that keeps a certificate of our CAs from starting a session.
func (p Plan) refusalOfCertificates(have map[string]string) string {
	accepted := func(ca statement.Key) bool { // of an RSA key, the algorithms have other names than the key
		return ca.Type() == "ssh-rsa" || slices.Contains(strings.Split(have["casignaturealgorithms"], ","), ca.Type())
	}
	unreadable := func(file string) bool {
		_, err := os.Stat(file)
		return file != "none" && err != nil
	}
	switch {
	case !strings.Contains(have["pubkeyacceptedalgorithms"], "-cert-"):
		return "sshd's PubkeyAcceptedAlgorithms has no algorithm for certificates"
	case len(p.CAs) > 0 && !slices.ContainsFunc(p.CAs, accepted):
		return "sshd's CASignatureAlgorithms does not have " + p.CAs[0].Type()
	case slices.ContainsFunc(strings.Fields(have["revokedkeys"]), unreadable):
		return "sshd's RevokedKeys " + have["revokedkeys"] + " is missing, so sshd refuses every key"
	case have["maxsessions"] == "0":
		return "sshd's MaxSessions is 0"
	case privileges.RefusesLogins(have["forcecommand"]):
		return "sshd's ForceCommand is " + have["forcecommand"]
	}
	return ""
}

// origins returns connections from other machines, so that each Match that depends on the connection is tried with each
// of its patterns, the negated ones too.
func origins(all []directive) []connection {
	var from []connection
	add := func(c connection) {
		if !isLoopback(c.addr) && !isLoopback(c.host) && !slices.Contains(from, c) {
			from = append(from, c)
		}
	}
	far := remoteConnections[0]
	add(far)
	for _, d := range all {
		matching, differs := far.matching(d.match)
		if !differs {
			continue
		}
		for _, c := range remoteConnections {
			add(c)
		}
		for criterion, patterns := range criteria(d.match) {
			for pattern := range strings.SplitSeq(patterns, ",") {
				c, _ := matching.matching(criterion + " " + pattern)
				add(c)
			}
		}
	}
	return slices.DeleteFunc(from, func(c connection) bool {
		_, err := netip.ParseAddr(c.addr)
		return err != nil // no connection comes from there
	})
}
