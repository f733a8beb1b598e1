package openssh

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file tells ssh a host's public keys. It normally uses ssh's KnownHostsCommand option, but writes a known_hosts
// file for the login in two cases.
//
// One is an ssh in which that option does not work: OpenSSH before 8.5, or Git's ssh on Windows. The other is a login
// with a grant through "pim-ssh access ssh", because a file is faster.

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

// knownHostsOption returns an ssh option that tells ssh the host's public keys. If wantsCommand is set and ssh supports
// it, that is KnownHostsCommand. Otherwise the keys are written to a known_hosts file, which is faster, and the option
// names that file.
func (l logins) knownHostsOption(ctx context.Context, host client.Host, wantsCommand bool) (string, error) {
	if wantsCommand && hasKnownHostsCommand(ctx, l.env) {
		self, err := os.Executable()
		return knownHostsCommand(self) + profileFlag(l.env), err
	}
	var err error
	// Write the file to the runtime directory instead of the usual l.dir. The usual one is in the home directory, which
	// may be full or read-only.
	if l.dir, err = l.env.RuntimeDir(); err != nil {
		return "", err
	}
	file, err := l.writeHostKeyFile(host)
	return "GlobalKnownHostsFile " + file, err
}

// quickKnownHostsCommand returns a KnownHostsCommand option with a small shell script that prints the host's already
// verified keys. ssh runs that command twice per login, and a shell starts faster than pim-ssh. The script falls back
// to pim-ssh known-hosts only if the server offers some other key.
func quickKnownHostsCommand(program string, host client.Host) string {
	expected := NoKeyYet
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
