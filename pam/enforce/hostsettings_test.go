//go:build root

package enforce

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// sshd itself says what holds for root, with our drop-in before the administrator's settings.
func TestSSHDDropInKeepsAdministratorsSettingsWherePossible(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	file := filepath.Join(dir, "sshd_config")
	if out, err := exec.Command("ssh-keygen", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for sentence, c := range map[string]struct {
		login              statement.Account
		line, option, want string
		named              bool // as overridden
	}{
		"no role logs in as root":     {login: "postgres", line: "PermitRootLogin no", want: "PermitRootLogin no"},
		"nor with a forced command":   {login: "postgres", line: "PermitRootLogin forced-commands-only", want: "PermitRootLogin forced-commands-only"},
		"a role does":                 {login: "root", line: "PermitRootLogin no", want: "PermitRootLogin prohibit-password", named: true},
		"by another name of uid 0":    {login: "toor", line: "PermitRootLogin no", want: "PermitRootLogin prohibit-password", named: true},
		"few attempts":                {login: "root", line: "MaxAuthTries 4", want: "MaxAuthTries 4"},
		"on the command line":         {login: "root", option: "MaxAuthTries=3", want: "MaxAuthTries 3"},
		"in a Match":                  {login: "root", line: "Match Address *\nMaxAuthTries 2", want: "MaxAuthTries 2"},
		"no setting of attempts":      {login: "root", want: "MaxAuthTries 20"},
		"more in the log":             {login: "root", line: "LogLevel DEBUG2", want: "LogLevel DEBUG2"},
		"less in the log":             {login: "root", line: "LogLevel INFO", want: "LogLevel VERBOSE", named: true},
		"no forwarding":               {login: "root", line: "DisableForwarding yes", want: "DisableForwarding yes"},
		"a second way of logging in":  {login: "root", line: "AuthenticationMethods publickey,password", want: "AuthenticationMethods publickey", named: true},
		"what we turn off is no news": {login: "root", line: "X11Forwarding yes", want: "X11Forwarding no"},
	} {
		write := func(text string) {
			if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		server := sshd.Server{SSH: configfiles.Debian().SSH, Args: []string{"-f", file, "-o", "HostKey " + key}}
		if c.option != "" {
			server.Args = append(server.Args, "-o", c.option)
		}
		write(c.line)
		h := Host{Plan: configfiles.Plan{Platform: configfiles.Debian(), GrantOnly: []statement.Account{c.login, "root"},
			Logins: []statement.Account{c.login}}}
		h = h.withPasswd(system.Passwd{{Name: "root"}, {Name: "toor"}, {Name: "postgres", UID: 900}})
		if named := h.overrides(hostSettings([]sshd.Server{server})); (len(named) > 0) != c.named {
			t.Errorf("%s: overridden are %v", sentence, named)
		}
		dropIn := file + ".ours"
		if err := os.WriteFile(dropIn, []byte(h.WithServers([]sshd.Server{server}).SSHD()), 0o600); err != nil {
			t.Fatal(err)
		}
		write("Include " + dropIn + "\n" + c.line)
		have, err := server.Settings(t.Context(), "root", sshd.Remote())
		if keyword, value, _ := strings.Cut(c.want, " "); err != nil || !sshd.SameValue(have.Get(keyword), value) {
			t.Errorf("%s: %s is %q, %v", sentence, keyword, have.Get(keyword), err)
		}
	}
}

func TestRestrictingLoginKeysKeepsAdministratorsAuthenticationMethods(t *testing.T) {
	h := Host{Plan: configfiles.Plan{ListedKeys: &configfiles.ListedKeys{Keys: map[statement.Account][]statement.Key{"alice": nil}}}}
	methods := func(value, match string) sshd.Directive {
		return sshd.Directive{Keyword: "authenticationmethods", Value: value, Match: match}
	}
	for _, c := range []struct {
		own  sshd.Config
		ours bool
	}{
		{nil, true},
		{sshd.Config{methods("any", "")}, true},
		{sshd.Config{methods("publickey,keyboard-interactive", ""), methods("password", "User sftp")}, false},
		{sshd.Config{methods("keyboard-interactive", "")}, false},
	} {
		if text := h.withSettings(c.own).SSHD(); strings.Contains(text, "AuthenticationMethods") != c.ours {
			t.Errorf("%v:\n%s", c.own, text)
		}
		takesNoKey := len(c.own) == 1 && !c.ours
		if found := h.withSettings(c.own).VerifyOwnLogins(); len(found) > 0 != takesNoKey {
			t.Errorf("%v: %v", c.own, found)
		}
	}
}

// Our settings for certificates would mix with the administrator's, so that sshd would not ask the agent.
func TestLoginsToPersonalAccountsStayDisabledIfSSHDTrustsAnotherCA(t *testing.T) {
	beside := func(lines string, opens bool) func(*ostest.OS) {
		return func(o *ostest.OS) {
			h := dbHost(o)
			h.OwnLogins = true
			o.Write(configfiles.SSHDDropIn, h.SSHD())
			o.Append(configfiles.SSHDConfig, lines+"\n")
			h = h.WithServers([]sshd.Server{{}})
			if h.OpensOwnAccounts() != opens {
				o.Errorf("the administrator's certificates are at %q", h.OwnCertificates)
			}
		}
	}
	ostest.Run(t, ostest.Cases{
		"only our own":    beside("", true),
		"the default":     beside("TrustedUserCAKeys None", true),
		"another CA":      beside("TrustedUserCAKeys /etc/ssh/ca.pub", false),
		"none in a Match": beside("Match User alice\nAuthorizedPrincipalsCommand none", false),
	})
}

func TestOnlyGlobalSSHDSettingsCountAsAdministratorsChoice(t *testing.T) {
	own := sshd.Config{{Keyword: "loglevel", Value: "DEBUG", Match: "User alice"},
		{Keyword: "banner", Value: "debug.txt"},
		{Keyword: "authenticationmethods", Value: "password", Match: "User sftp"}}
	if h := (Host{}).withSettings(own); h.OwnLogLevel || h.OwnMaxAuthTries || h.keylessMethods != "" {
		t.Errorf("settings for some accounts count for all: %+v", h)
	}
	if h := (Host{}).withSettings(sshd.Config{{Keyword: "loglevel", Value: "debug3"}}); !h.OwnLogLevel {
		t.Error("the first line does not count")
	}
	server := sshd.Server{Args: []string{"-f", "/dev/null", "-o", "UsePAM=yes"}}
	if got := hostSettings([]sshd.Server{server, server}); len(got) != 1 {
		t.Errorf("a setting of two servers is listed as %v", got)
	}
	if h := (Host{}).withSettings(own[:2]); h.OwnAuthMethods {
		t.Error("another keyword counts as AuthenticationMethods")
	}
}
