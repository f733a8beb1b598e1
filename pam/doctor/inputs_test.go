//go:build root

package doctor

import (
	"os"
	"strings"
	"testing"
	"time"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

// withIncludes returns a host whose sshd and sudo configuration includes files outside /etc, and whose shadow database
// is /opt/shadow.
func withIncludes(o *ostest.OS) HostState {
	o.Append(configfiles.SSHDConfig, "Include /home/sshd/*.conf\nTrustedUserCAKeys /opt/ca\n")
	o.Append(configfiles.SudoersFile, "@includedir /opt/sudoers.d\n")
	o.Link("/etc/linked", "/opt/linked")
	for _, path := range []string{"/opt/ca", "/opt/linked", "/opt/shadow", agentDirPath + "/heard"} {
		o.Write(path, "#\n")
	}
	o.Write("/opt/sudoers.d/defaults", "Defaults !requiretty\n")
	o.Tool("id", `exec /usr/bin/id "$@"`)
	o.Tool("getent", `[ "$1" = shadow ] && exec /bin/cat /opt/shadow; exec /usr/bin/getent "$@"`)
	p := enrolled(o, nil)
	now := time.Now()
	p.Now = func() time.Time { return now }
	p.TryStack = func(_, _, _ string) error { return nil }
	return p
}

func TestHashOfHostConfigChangesOnlyWhenSomethingThatIsCheckedChanges(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"it changes with what the checks depend on, and only then": func(o *ostest.OS) {
			p := withIncludes(o)
			hash := func() string {
				sum, err := HashInputs(o.Context(), p)
				o.Must(err)
				return sum
			}
			last := hash()
			o.Append(agentDirPath+"/heard", "later\n")
			if hash() != last {
				o.Fatal("the hash changes on an idle host")
			}
			for what, change := range map[string]func(){
				"a file deep in /etc":      func() { o.Write("/etc/crypto-policies/back-ends/a", "") },
				"the target of a link":     func() { o.Append("/opt/linked", "#\n") },
				"a new include of sshd":    func() { o.Write("/home/sshd/a.conf", "MaxSessions 0\n") },
				"a file that sshd names":   func() { o.Append("/opt/ca", "#\n") },
				"another SSH server":       func() { o.AddProcess(10, "/usr/sbin/dropbear", "dropbear") },
				"a new include of sudoers": func() { o.Write("/opt/sudoers.d/a", "alice ALL=(ALL) ALL\n") },
				"an option in sudoers":     func() { o.Write("/opt/sudoers.d/defaults", "Defaults !pam_session\n") },
				"the name service":         func() { o.Append("/opt/shadow", "postgres:*:1:::::1:\n") },
				"the owner of a file":      func() { o.Must(os.Chown(agentDirPath+"/heard", 1000, 0)) },
				"a rule without a grant":   func() { o.Write(configfiles.GrantRulesDir+"/g-1", "") },
				"lingering":                func() { o.Write("/var/lib/systemd/linger/postgres", "") },
				"PAM refuses a login":      func() { p.TryStack = func(_, _, _ string) error { return ErrPAMRefuses } },
				"PAM needs no grant":       func() { p.Account = func(_, _ string) error { return nil } },
				"the date": func() {
					tomorrow := p.Now().Add(24 * time.Hour)
					p.Now = func() time.Time { return tomorrow }
				},
			} {
				change()
				before := last
				last = hash()
				if last == before {
					o.Errorf("the hash misses %s", what)
				}
			}
		},
		"it fails if an input is unknown": func(o *ostest.OS) {
			p := withIncludes(o)
			o.Write("/home/sshd/a.conf", "ListenAddress db1.invalid\n")
			o.Write("/opt/sudoers.d/a", "not a rule\n")
			o.Tool("getent", "echo root:secret; kill -KILL $$")
			_, err := HashInputs(o.Context(), p)
			for _, want := range []string{"depends on DNS", "/opt/sudoers.d/a", "cannot run getent"} {
				if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
					o.Errorf("%v, want %q", err, want)
				}
			}
		},
	})
}
