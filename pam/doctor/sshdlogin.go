package doctor

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// refusalByAll checks whether a grant's certificate could log in to the account. It tries every sshd and every source
// network, because the host does not know where users connect from. If all of them refuse, it returns the first
// refusal. If any admits the login, or an sshd cannot be queried, it returns the zero value.
func (p checker) refusalByAll(ctx context.Context, servers []sshd.Server, account string, groups []string) (first refusal) {
	for _, s := range servers {
		all, err := sshd.ReadConfig(s.ConfigFile())
		if err != nil || (enforce.Enforcing() && !all.IncludesOurs()) {
			continue
		}
		for _, c := range all.Origins() {
			have, err := s.Settings(ctx, account, c)
			if err != nil {
				return refusal{}
			}
			why, _ := have.Refusal(account, groups)
			if methods := have.Get("AuthenticationMethods"); why == "" && !slices.Contains(p.GrantOnly, statement.Account(account)) &&
				methods != "any" && methods != "" && !strings.Contains(methods, "publickey") {
				why = "sshd's AuthenticationMethods " + methods + " does not allow public keys"
			}
			found := cmp.Or(refusal{why: why}, refusal{why: refusalOfCertificates(have)}, p.refusalOfAlgorithms(have))
			if found.why == "" {
				return refusal{}
			}
			first = cmp.Or(first, found)
		}
	}
	return first
}

// groupsOf returns the names of an account's groups, as sshd sees them.
func groupsOf(ctx context.Context, account string) []string {
	out, _ := system.Run(ctx, nil, "id", "-Gnz", "--", account) // a missing account has a finding of its own
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })
}

// refusalOfCertificates looks for an sshd setting that would make every login with our certificates fail. It returns a
// description of the setting, or "" if there is none.
func refusalOfCertificates(have sshd.Settings) string {
	unreadable := func(file string) bool {
		return file != "none" && !filecheck.Exists(file)
	}
	switch {
	case !strings.Contains(have.Get("PubkeyAcceptedAlgorithms"), "-cert-"):
		return "sshd's PubkeyAcceptedAlgorithms includes no certificate algorithm"
	case slices.ContainsFunc(strings.Fields(have.Get("RevokedKeys")), unreadable):
		return "sshd's RevokedKeys " + have.Get("RevokedKeys") + " is missing, so sshd refuses every key"
	case have.Get("MaxSessions") == "0":
		return "sshd's MaxSessions is 0"
	case privileges.RefusesLogins(have.Get("ForceCommand")):
		return "sshd's ForceCommand is " + have.Get("ForceCommand")
	}
	return ""
}
