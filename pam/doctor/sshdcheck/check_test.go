//go:build root

package sshdcheck

import (
	"errors"
	"slices"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest/ostest"
	"pim-ssh/pam/system/sshd"
)

const (
	ourCA    = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIKDBYuTm7bUvKSsr0e8s6Vg0o2H3K1lO7b9kOq3A6aZb"
	copyOfCA = "/etc/ssh/copy.pub"
	config   = configfiles.SSHDConfig
)

var (
	roles       = configfiles.Plan{GrantOnly: []statement.Account{"postgres", "root"}}
	ownAccounts = configfiles.Plan{OwnLogins: true}
)

// enforcing writes a plan's sshd drop-in, and an sshd_config that has the given text before and after its Include line.
func enforcing(o *ostest.OS, p configfiles.Plan, before, after string) Host {
	p.Platform = o.Platform
	p.CAs = []statement.Key{ourCA}
	o.Write(configfiles.SSHDDropIn, p.SSHD())
	o.Write(copyOfCA, "# all our CAs\n"+ourCA+" a comment\n")
	o.Write("/etc/ssh/other.pub", "ssh-ed25519 AAAAother\n")
	o.Write(config, "HostKey /etc/ssh/key\nUsePAM yes\n"+before+"\nInclude sshd_config.d/*.conf\n"+after+"\n")
	return Host{Plan: p, OtherAccounts: []statement.Account{"sshd", "alice"}}
}

func TestSSHDConfigThatUnderminesOurDropInIsReported(t *testing.T) {
	one := sshd.Found{Servers: []sshd.Server{{}}}
	reads := func(p configfiles.Plan, before, after string, want ...string) func(*ostest.OS) {
		return func(o *ostest.OS) {
			worth, found := enforcing(o, p, before, after).ReadConfigs(one)
			o.WantFindings(found, want...)
			if len(worth) != 1 {
				o.Error("the server would not be asked for its settings")
			}
		}
	}
	const match = "Match Address 10.0.0.0/8\n"
	ostest.Run(t, ostest.Cases{
		"only our drop-in":       reads(roles, "", ""),
		"no role":                reads(configfiles.Plan{}, "", ""),
		"another CA":             reads(roles, "TrustedUserCAKeys /etc/ssh/other.pub\nBanner "+copyOfCA, ""),
		"a missing CA file":      reads(roles, "TrustedUserCAKeys /etc/ssh/missing.pub", ""),
		"a copy of our CA":       reads(roles, "", match+"TrustedUserCAKeys "+copyOfCA, "sshd_ca_elsewhere"),
		"our missing CA file":    reads(roles, "TrustedUserCAKeys "+configfiles.CAFile, "", "sshd_ca_elsewhere"),
		"a Match after ours":     reads(roles, "PasswordAuthentication yes", match+"PasswordAuthentication yes"),
		"a harmless first Match": reads(roles, match+"PasswordAuthentication no\nBanner /x\nMatch All", ""),
		"a Match before ours": reads(roles, match+"PasswordAuthentication yes\nMatch all", "",
			"sshd_match_before_ours"),
		"included inside a Match": reads(roles, match, "", "sshd_included_for_some"),
		"our empty CA file": func(o *ostest.OS) {
			o.Write(configfiles.CAFile, "")
			reads(roles, "TrustedUserCAKeys "+configfiles.CAFile, "", "sshd_ca_elsewhere")(o)
		},
		"a CA key that is malformed": func(o *ostest.OS) {
			if (Host{Plan: configfiles.Plan{CAs: []statement.Key{"root"}}}).hasOurCA("/etc/passwd") {
				o.Error("it is found in another file")
			}
		},
		"not included": func(o *ostest.OS) {
			h := enforcing(o, roles, "", "")
			o.Write(config, "UsePAM yes\n")
			worth, found := h.ReadConfigs(one)
			o.WantFindings(found, "sshd_not_included")
			if len(worth) > 0 {
				o.Error("the server would be asked for settings that it cannot have")
			}
		},
		"what cannot be checked": func(o *ostest.OS) {
			o.Remove(config)
			_, found := Host{}.ReadConfigs(sshd.Found{Servers: one.Servers, Others: []sshd.Other{{Name: "dropbear"}},
				ProcessesErr: errors.New("hidden"), ServicesErr: errors.New("no answer")})
			o.WantFindings(found, "sshd_of_another_make", "unread /proc", "unread systemd", "sshd_unread")
			o.WantFindings(Host{}.AskServers(o.Context(), one.Servers), "unread "+config)
		},
	})
}

// sshdCase returns a test case that sets up sshd as enforcing does, asks the real sshd for its effective settings, and
// checks the findings.
func sshdCase(p configfiles.Plan, before, after string, want ...string) func(*ostest.OS) {
	return func(o *ostest.OS) {
		o.WantFindings(enforcing(o, p, before, after).AskServers(o.Context(), []sshd.Server{{SSH: o.Platform.SSH}}),
			want...)
	}
}

func TestOverriddenSSHDSettingsAreReportedForAccountsThatNeedAGrant(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"only our drop-in": sshdCase(roles, "", ""),
		"a Match for the second account": sshdCase(roles, "Match User root\nAuthorizedPrincipalsFile /x\nMatch all", "",
			"sshd_overruled sshd AuthorizedPrincipalsFile root"),
		"each finding is reported once": sshdCase(roles, "Match Address *\nX11Forwarding yes\nMatch all", "",
			"sshd_overruled sshd X11Forwarding postgres"),
		"our Match lacks the second account": func(o *ostest.OS) {
			h := enforcing(o, roles, "", "")
			o.Replace(configfiles.SSHDDropIn, "postgres,root", "postgres")
			found := h.AskServers(o.Context(), []sshd.Server{{SSH: o.Platform.SSH}})
			if !slices.ContainsFunc(found, func(f finding.Finding) bool { return f.Withholds.Has(finding.Logins) }) {
				o.Errorf("%+v", found)
			}
		},
		"sshd refuses its configuration": sshdCase(roles, "NoSuchKeyword 1", "", "sshd_refuses", "sshd_refuses"),
		"one account stands for all that have the same settings": func(o *ostest.OS) {
			o.Tool("sshd", "")
			enforcing(o, roles, "", "").AskServers(o.Context(), []sshd.Server{{SSH: o.Platform.SSH}})
			const local = ",host=localhost,addr=127.0.0.1,laddr=127.0.0.1,lport=22"
			o.WantCalls("", "sshd -T -C user=postgres"+local, "sshd -T -C user=sshd"+local)
		},
	})
}

func TestSSHDTrustingOurCAForOtherAccountsIsReported(t *testing.T) {
	const trust = "TrustedUserCAKeys " + copyOfCA
	withoutPAM := func(p configfiles.Plan, want ...string) func(*ostest.OS) {
		return func(o *ostest.OS) {
			h := enforcing(o, p, "", "Match User nobody\nBanner none")
			o.Replace(config, "UsePAM yes", "UsePAM no")
			o.WantFindings(h.AskServers(o.Context(), []sshd.Server{{SSH: o.Platform.SSH}}), want...)
		}
	}
	ostest.Run(t, ostest.Cases{
		"everybody":          sshdCase(roles, trust, "", "sshd_ca_for_others sshd sshd"),
		"the second account": sshdCase(roles, "", "Match User alice\n"+trust, "sshd_ca_for_others sshd alice"),
		"one network": sshdCase(configfiles.Plan{}, "", "Match Address 10.9.0.0/16\n"+trust,
			"sshd_ca_for_others"),
		"own accounts": sshdCase(ownAccounts, "", ""),
		"the agent is bypassed": sshdCase(ownAccounts, "Match User alice\nAuthorizedPrincipalsFile /x\nMatch all", "",
			"sshd_ca_for_others sshd alice"),
		"no role opens own accounts": func(o *ostest.OS) {
			h := enforcing(o, ownAccounts, "", "")
			h.OwnLogins = false
			o.WantFindings(h.AskServers(o.Context(), []sshd.Server{{SSH: o.Platform.SSH}}), "sshd_ca_for_others")
		},
		"no PAM, and own accounts": withoutPAM(ownAccounts, "sshd_without_pam"),
		"no PAM, and listed keys": withoutPAM(configfiles.Plan{ListedKeys: &configfiles.ListedKeys{}},
			"sshd_without_pam"),
		"no PAM, and both kinds": withoutPAM(configfiles.Plan{GrantOnly: roles.GrantOnly, OwnLogins: true},
			"sshd_without_pam"),
		"no PAM, and no role": withoutPAM(configfiles.Plan{}),
	})
}
