package openssh

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func newLogins(t *testing.T) logins {
	home := t.TempDir()
	return logins{filepath.Join(home, "logins"), &cli.Env{Now: time.Now, Getenv: func(string) string { return home }}}
}

// Replacing the file costs a flush to disk.
func TestRepeatedLoginDoesNotRewriteItsSSHConfigFile(t *testing.T) {
	l := newLogins(t)
	d := destination{"postgres", "db1", DefaultPort}
	host := client.Host{Token: statement.HostToken{Name: "db1", Addresses: []string{"db1"}}}
	link := filepath.Join(t.TempDir(), "first")
	if err := errors.Join(l.write(d, host, nil), os.Link(l.configOf(d), link), l.write(d, host, nil)); err != nil {
		t.Fatal(err)
	}
	first, _ := os.Stat(link)
	if second, err := os.Stat(l.configOf(d)); !os.SameFile(first, second) {
		t.Errorf("the file was replaced: %v", err)
	}
}

func TestGeneratedSSHConfigNeedsAShellOnlyIfHostsShareAnAddress(t *testing.T) {
	type login struct{ name, typed, port, address string }
	usual := login{"db1", "shared", "22", "shared"}
	byPort := login{"db2", "shared", "2222", "[shared]:2222"}
	byName := login{"db2", "db2", "22", "[shared]:2222"}
	for name, c := range map[string]struct {
		shell  string
		logins []login
	}{
		"the default port alone":      {"/bin/false", []login{usual}},
		"another port later":          {"/bin/sh", []login{usual, byPort, byPort}},
		"another port first":          {"/bin/sh", []login{byPort, usual}},
		"a name for that port, later": {"/bin/sh", []login{usual, byName}},
		"a name for that port, first": {"/bin/sh", []login{byName, usual}},
	} {
		t.Setenv("SHELL", c.shell)
		l := newLogins(t)
		config := filepath.Join(t.TempDir(), "config")
		err := os.WriteFile(config, []byte("Include "+l.dir+"/*.conf\n"), 0o600)
		for _, one := range c.logins {
			host := client.Host{Token: statement.HostToken{Name: statement.HostName(one.name), Addresses: []string{one.address}}}
			err = errors.Join(err, l.write(destination{"postgres", one.typed, one.port}, host, []string{"IdentityFile " + one.name}))
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, one := range c.logins {
			settings, err := askSSH(t.Context(), "-F", config, strings.TrimSuffix("ssh://postgres@"+one.typed+":"+one.port, ":22"))
			if got := settings["identityfile"]; !slices.Equal(got, []string{one.name}) {
				t.Errorf("%s: %s is offered the keys of %v: %v", name, one.name, got, err)
			}
		}
	}
}
