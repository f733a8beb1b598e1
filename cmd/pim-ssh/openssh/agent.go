package openssh

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/keys"
)

// This file stops grant certificates from breaking other logins. ssh offers every key in the ssh-agent to every host
// before it tries any key file, and sshd allows only a few attempts. Certificates in the ssh-agent could use them all
// up.
//
// So after setup, certificates are not added to the ssh-agent by default. If some are there anyway, ssh is told to skip
// them when it logs in to an enrolled host without a grant.

// chooseAgent saves whether certificates are added to the ssh-agent. When turning that off, it also removes from the
// ssh-agent every grant certificate that has a copy on disk.
func chooseAgent(c *cli.Connection, use bool) error {
	if use {
		return os.RemoveAll(grants.NoAgentPath(c.Env))
	}
	if err := cli.WriteFile(grants.NoAgentPath(c.Env), nil, 0o600); err != nil {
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

// withoutGrants returns ssh options that stop ssh from offering the grant certificates that are in the ssh-agent.
//
// ssh cannot skip individual certificates, so the options disable all certificates of that type. That could also break
// certificates that do not come from pim-ssh, so the result is nil if the user has any.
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
		keyword = "PubkeyAcceptedKeyTypes" // the option's name before OpenSSH 8.5
	}
	accepted := lists.Without(strings.Split(settings.first(strings.ToLower(keyword)), ","), a.Grants.CertificateType(), "")
	if len(accepted) == 0 {
		return nil
	}
	return []string{keyword + " " + strings.Join(accepted, ",")}
}

// mayCertify reports whether an IdentityFile from the output of ssh -G may come with a certificate. ssh -G does not
// expand ~user, %h or variables. A path that contains those cannot be checked, so the answer for it is true.
func (a *attempt) mayCertify(identityFile string) bool {
	if below, is := strings.CutPrefix(identityFile, "~/"); is {
		identityFile = filepath.Join(a.Getenv("HOME"), below)
	}
	return strings.ContainsAny(identityFile, "~%$") || strings.HasSuffix(identityFile, keys.CertificateSuffix) ||
		filecheck.Exists(identityFile+keys.CertificateSuffix)
}
