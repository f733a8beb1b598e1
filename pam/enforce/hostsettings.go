package enforce

import (
	"io/fs"
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/sshd"
)

// WithServers adapts the plan to the administrator's own settings for these sshd servers.
func (h Host) WithServers(servers []sshd.Server) Host {
	return h.withSettings(hostSettings(servers))
}

func (h Host) withSettings(own sshd.Config) Host {
	h.CAFileShared = own.SharesCAFile()
	h.OwnMaxAuthTries = slices.ContainsFunc(own, func(d sshd.Directive) bool { return d.Keyword == "maxauthtries" })
	h.OwnCertificates = h.ownCertificates(own)
	h.OwnAuthMethods = demandsMethods(own)
	h.keylessMethods = methodsWithoutKey(own)
	level := slices.IndexFunc(own, func(d sshd.Directive) bool { return d.Keyword == "loglevel" && d.Match == "" })
	h.OwnLogLevel = level >= 0 && strings.HasPrefix(strings.ToUpper(own[level].Value), "DEBUG")
	return h
}

// hostSettings returns the sshd settings from the servers' command lines and configuration files, except those in our
// drop-in.
func hostSettings(servers []sshd.Server) sshd.Config {
	var own sshd.Config
	for _, s := range servers {
		config, _ := sshd.ReadConfig(s.ConfigFile()) // doctor reports an unreadable configuration
		for _, d := range append(s.Options(), config...) {
			if d.File != configfiles.SSHDDropIn {
				own = lists.AppendNew(own, d)
			}
		}
	}
	return own
}

// dropInMode returns the file mode for our sshd drop-ins, which makes them no more readable than sshd_config.
func dropInMode() fs.FileMode {
	info, err := os.Stat(configfiles.SSHDConfig)
	if err != nil {
		return 0o600
	}
	return info.Mode().Perm() & 0o644
}
