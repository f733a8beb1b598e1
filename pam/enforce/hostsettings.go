package enforce

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/sshd"
)

// WithServers fits the plan to what an administrator has set for these sshds.
func (h Host) WithServers(servers []sshd.Server) Host {
	return h.withSettings(hostSettings(servers))
}

func (h Host) withSettings(own sshd.Config) Host {
	h.CAFileShared = own.SharesCAFile()
	h.OwnMaxAuthTries = slices.ContainsFunc(own, func(d sshd.Directive) bool { return d.Keyword == "maxauthtries" })
	h.OwnCertificates, h.OwnAuthMethods = h.ownCertificates(own), demandsMethods(own)
	h.keylessMethods = methodsWithoutKey(own)
	level := slices.IndexFunc(own, func(d sshd.Directive) bool { return d.Keyword == "loglevel" && d.Match == "" })
	h.OwnLogLevel = level >= 0 && strings.HasPrefix(strings.ToUpper(own[level].Value), "DEBUG")
	return h
}

// hostSettings returns the settings of the servers' command lines and files, without ours.
func hostSettings(servers []sshd.Server) sshd.Config {
	var own sshd.Config
	for _, s := range servers {
		config, _ := sshd.ReadConfig(s.ConfigFile()) // doctor reports one that cannot be read
		for _, d := range append(s.Options(), config...) {
			if d.File != configfiles.SSHDDropIn && !slices.Contains(own, d) {
				own = append(own, d)
			}
		}
	}
	return own
}

// Overrides lists the administrator's settings that our drop-in replaces for some accounts. It leaves out what we only
// turn off.
func (h Host) Overrides(ctx context.Context) []Change {
	return h.overrides(hostSettings(sshd.Find(ctx, h.Platform).Servers))
}

func (h Host) overrides(own sshd.Config) []Change {
	h = h.withSettings(own)
	var changes []Change
	compare := func(ours []configfiles.Setting, accounts string) {
		for _, s := range ours {
			for _, d := range own {
				if strings.EqualFold(d.Keyword, s.Keyword) && s.Value != "no" && !sshd.SameValue(d.Value, s.Value) {
					changes = append(changes, Change{SSHDSetting, d.File,
						fmt.Sprintf("%s %s is overridden for %s", s.Keyword, d.Value, accounts)})
				}
			}
		}
	}
	compare(h.GlobalSettings(), "all accounts: it becomes VERBOSE")
	if len(h.GrantOnly) > 0 {
		compare(h.GrantOnlySettings(), "accounts that require a grant")
	}
	compare(h.ListedKeySettings(), "users' own accounts")
	if h.Breakglass != nil {
		compare(h.CustodianSettings(), "the account "+string(policy.BreakglassAccount))
	}
	return changes
}

// dropInMode returns the mode of our drop-ins for sshd: nobody reads them who may not read sshd_config.
func dropInMode() fs.FileMode {
	info, err := os.Stat(configfiles.SSHDConfig)
	if err != nil {
		return 0o600
	}
	return info.Mode().Perm() & 0o644
}
