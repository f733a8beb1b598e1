package ssh

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// ssh offers all keys of the ssh-agent to every host, before those in files, and sshd allows few attempts. So after
// setup the certificates of grants stay out of the ssh-agent. Where they are in it, enrolled hosts are spared them.

// noAgentPath is the file that exists while certificates stay out of the ssh-agent; "" without a home.
func noAgentPath(env *cli.Env) string {
	state, err := env.StateDir()
	if err != nil {
		return ""
	}
	return filepath.Join(state, "no-agent")
}

func usesAgent(env *cli.Env) bool { return !exists(noAgentPath(env)) }

// chooseAgent decides whether certificates go into the ssh-agent. If not, it takes out those that are in files too.
func chooseAgent(c *cli.Connection, use bool) error {
	if use {
		return os.RemoveAll(noAgentPath(c.Env))
	}
	if err := cli.WriteFile(noAgentPath(c.Env), nil, 0o600); err != nil {
		return err
	}
	saved, err := c.Grants.Saved()
	for _, r := range saved {
		if certificate, _ := c.Grants.CertificateInFile(*r.Grant); certificate != nil {
			err = errors.Join(err, c.Grants.RemoveFromAgent(r.Grant.Stem))
		}
	}
	if err != nil {
		c.Term.Warn("cannot remove certificates from the ssh-agent, so they stay there until they expire: %s", err)
	}
	return nil
}

// withoutGrants returns the options that keep ssh from offering the grants in the ssh-agent. ssh can leave out only a
// whole type of certificates, so there are none for a person who has certificates of their own.
func (a *attempt) withoutGrants(ctx context.Context) []string {
	if a.ssh.args == nil || !a.Grants.AgentHasOnlyGrants() {
		return nil
	}
	settings, err := askSSH(ctx, a.ssh.args...)
	if err != nil || len(settings["certificatefile"]) > 0 ||
		slices.ContainsFunc(settings["identityfile"], a.mayCertify) {
		return nil
	}
	keyword := "PubkeyAcceptedAlgorithms"
	if settings[strings.ToLower(keyword)] == nil {
		keyword = "PubkeyAcceptedKeyTypes" // before OpenSSH 8.5
	}
	accepted := slices.DeleteFunc(strings.Split(settings.first(strings.ToLower(keyword)), ","),
		func(algorithm string) bool { return algorithm == a.Grants.CertificateType() || algorithm == "" })
	if len(accepted) == 0 {
		return nil
	}
	return []string{keyword + " " + strings.Join(accepted, ",")}
}

// mayCertify reports whether an IdentityFile may bring a certificate with it. ssh -G expands neither ~ nor tokens.
func (a *attempt) mayCertify(identityFile string) bool {
	if below, is := strings.CutPrefix(identityFile, "~/"); is {
		identityFile = filepath.Join(a.Getenv("HOME"), below)
	}
	return strings.ContainsAny(identityFile, "~%$") || strings.HasSuffix(identityFile, keys.CertificateSuffix) ||
		exists(identityFile+keys.CertificateSuffix)
}
