package ssh

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file passes a host's public keys to ssh, normally through ssh's KnownHostsCommand option. That option does not
// work before OpenSSH 8.5, or with Git's ssh on Windows, so there each login writes a known_hosts file instead. A file
// is faster, so pim-ssh access ssh also uses one when it logs in with a grant.

// hasKnownHostsCommand reports whether the ssh in PATH supports KnownHostsCommand. It is always false on Windows, where
// several ssh programs share one ssh_config.
func hasKnownHostsCommand(ctx context.Context, env *cli.Env) bool {
	if env.Windows {
		return false
	}
	_, err := askSSH(ctx, "-F", "none", "-o", "KnownHostsCommand none", probeHost)
	return err == nil
}

// setupNeedsHostKeyFile reports whether the generated ssh configuration lacks KnownHostsCommand, so that host keys must
// be written to a file.
func setupNeedsHostKeyFile(env *cli.Env) bool {
	path, _ := includedPath(env) // "" if there is no home directory
	text, err := os.ReadFile(path)
	return err == nil && !bytes.Contains(text, []byte("\tKnownHostsCommand "))
}

// writeHostKeyFile writes a known_hosts file with one host's keys, and returns its path, quoted for ssh_config. The
// entries match any host name, because ssh uses the file only for this host.
func (l logins) writeHostKeyFile(host client.Host) (string, error) {
	name := string(host.Token.Name)
	var text strings.Builder
	for line := range strings.Lines(hostaddr.KnownHosts([]string{name}, host.Keys)) {
		text.WriteString("*" + strings.TrimPrefix(line, name))
	}
	path := filepath.Join(l.dir, name+".known_hosts")
	return quotePath(path), l.renew(path, text.String())
}

// knownHostsOption returns the ssh option that supplies a host's keys: KnownHostsCommand, or a known_hosts file, which
// is faster.
func (l logins) knownHostsOption(ctx context.Context, host client.Host, wantsCommand bool) (string, error) {
	if wantsCommand && hasKnownHostsCommand(ctx, l.env) {
		self, err := os.Executable()
		return knownHostsCommand(self) + profileFlag(l.env), err
	}
	var err error
	if l.dir, err = l.env.RuntimeDir(); err != nil { // Use the runtime directory, because the home directory may be full or read-only.
		return "", err
	}
	file, err := l.writeHostKeyFile(host)
	return "GlobalKnownHostsFile " + file, err
}

// quickKnownHostsCommand returns a KnownHostsCommand option with a small shell script that prints the host's already
// verified keys. ssh runs that command twice per login, and a shell starts faster than pim-ssh. The script falls back
// to pim-ssh known-hosts only if the server offers some other key.
func quickKnownHostsCommand(program string, host client.Host) string {
	expected := noKeyYet
	answer := ""
	for _, key := range host.Keys {
		_, encoded, _ := strings.Cut(string(key), " ")
		expected += "|" + encoded
		// In the shell script, $3 is the host name and $5 is the key that the server offered.
		answer += `echo "$3 ` + string(key) + `"; `
	}
	shell := fmt.Sprintf(` /bin/sh -c 'case $5 in %s) %s;; *) exec "$@";; esac' sh `, expected, answer)
	return strings.Replace(knownHostsCommand(program), " ", shell, 1)
}
