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

// ssh before OpenSSH 8.5 has no KnownHostsCommand, and Git's ssh on Windows runs none. For such an ssh each login
// writes the keys of its host into a file. So does pim-ssh access ssh under a grant.

// hasKnownHostsCommand reports whether the ssh in PATH knows that keyword. On Windows, where several share one
// ssh_config, none counts as knowing it.
func hasKnownHostsCommand(ctx context.Context, env *cli.Env) bool {
	if env.Windows {
		return false
	}
	_, err := askSSH(ctx, "-F", "none", "-o", "KnownHostsCommand none", probeHost)
	return err == nil
}

// setupNeedsHostKeyFile reports whether setup found such an ssh.
func setupNeedsHostKeyFile(env *cli.Env) bool {
	path, _ := includedPath(env) // none without a home
	text, err := os.ReadFile(path)
	return err == nil && !bytes.Contains(text, []byte("\tKnownHostsCommand "))
}

// writeHostKeyFile returns the path of a file with a host's keys, as a word of ssh_config. The keys count for any name,
// because ssh gets the file for this host alone.
func (l logins) writeHostKeyFile(host client.Host) (string, error) {
	name := string(host.Token.Name)
	var text strings.Builder
	for line := range strings.Lines(hostaddr.KnownHosts([]string{name}, host.Keys)) {
		text.WriteString("*" + strings.TrimPrefix(line, name))
	}
	path := filepath.Join(l.dir, name+".known_hosts")
	return quotePath(path), l.renew(path, text.String())
}

// knownHostsOption returns the option by which the ssh in PATH learns a host's keys. A file is faster than the command.
func (l logins) knownHostsOption(ctx context.Context, host client.Host, wantsCommand bool) (string, error) {
	if wantsCommand && hasKnownHostsCommand(ctx, l.env) {
		self, err := os.Executable()
		return knownHostsCommand(self) + profileFlag(l.env), err
	}
	var err error
	if l.dir, err = l.env.RuntimeDir(); err != nil { // the home may be full or read-only
		return "", err
	}
	file, err := l.writeHostKeyFile(host)
	return "GlobalKnownHostsFile " + file, err
}

// quickKnownHostsCommand has a shell print the keys of a host that match has verified, which saves a login two starts
// of this program. The program runs only if the server offers another key.
func quickKnownHostsCommand(program string, host client.Host) string {
	expected := noKeyYet
	answer := ""
	for _, key := range host.Keys {
		_, encoded, _ := strings.Cut(string(key), " ")
		expected += "|" + encoded
		answer += `echo "$3 ` + string(key) + `"; ` // $3 is the host in knownHostsCommand, and $5 the offered key
	}
	shell := fmt.Sprintf(` /bin/sh -c 'case $5 in %s) %s;; *) exec "$@";; esac' sh `, expected, answer)
	return strings.Replace(knownHostsCommand(program), " ", shell, 1)
}
