package openssh

import (
	"context"
	"encoding/base64"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// KnownHosts prints an enrolled host's keys for ssh. It fails only for an enrolled host, because ssh then aborts the
// login, and logins to other hosts must keep working.
func KnownHosts(ctx context.Context, env *cli.Env, host, offered string) error {
	if err := printKnownHosts(ctx, env, host, withoutCertificate(offered)); err != nil && isOurs(env, host) {
		return err
	}
	return nil
}

// NoKeyYet is the value of ssh's %K token when ssh runs KnownHostsCommand only to choose a host key algorithm.
const NoKeyYet = "NONE"

func isOurs(env *cli.Env, host string) bool {
	state, err := env.StateDir()
	return err == nil && (client.HasSeenHost(state, host) || isLost(env, host))
}

// printKnownHosts prints a host's keys in known_hosts format, or nothing if the host is unknown.
func printKnownHosts(ctx context.Context, env *cli.Env, asked, offered string) error {
	a, err := attemptOf(env, findCaller())
	if err != nil {
		return err
	}

	hosts, err := a.KnownHosts(asked)
	isRefused := func() bool {
		return offered != NoKeyYet && !slices.Contains(strings.Fields(knownHostsLines(hosts, asked)), offered)
	}
	if isRefused() && isOurs(env, asked) {
		if _, err := a.fetchHosts(ctx, asked); err != nil {
			a.warn("cannot check whether %s has new keys: %s", asked, cli.Cause(err))
		}
		hosts, err = a.KnownHosts(asked)
	}

	if isRefused() {
		refusal := cli.Denied("if the machine was rebuilt, an operator enrols it again: pim-ssh host add "+text.ShellWord(asked),
			"the server's key is not a host key of %s", asked)
		if !a.ssh.refusesUnknownKeys(ctx) {
			return refusal
		}
		if len(hosts) > 0 {
			env.ShowError(refusal) // ssh goes on to advise ssh-keygen -R, which cannot help
		}
	}
	env.Term.Bytes([]byte(knownHostsLines(hosts, asked)))
	return err
}

func knownHostsLines(hosts map[statement.HostName]client.Host, asked string) (lines string) {
	for _, host := range hosts {
		if host.AnswersTo(asked) {
			lines += hostaddr.KnownHosts([]string{strings.ToLower(asked)}, host.Keys)
		}
	}
	return lines
}

// refusesUnknownKeys reports whether ssh would reject an unknown host key, or at least ask the user about it.
//
// We set StrictHostKeyChecking, but the user's own setting overrides ours, so ssh may accept such a key without asking.
// In that case, the caller can stop the login only by making KnownHostsCommand fail.
func (p sshProcess) refusesUnknownKeys(ctx context.Context) bool {
	settings, _ := askSSH(ctx, p.args...) // on error, assume that ssh accepts unknown keys
	return slices.Contains([]string{"true", "ask"}, settings.first("stricthostkeychecking"))
}

// withoutCertificate returns the key in a host certificate, and any other text as it is. Both are in base64.
func withoutCertificate(offered string) string {
	data, _ := base64.StdEncoding.DecodeString(offered)
	key, _ := ssh.ParsePublicKey(data)
	if certificate, is := key.(*ssh.Certificate); is {
		return base64.StdEncoding.EncodeToString(certificate.Key.Marshal())
	}
	return offered
}
