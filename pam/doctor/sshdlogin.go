package doctor

import (
	"context"
	"os"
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
			why, _ := have.Refusal(account, groups)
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
