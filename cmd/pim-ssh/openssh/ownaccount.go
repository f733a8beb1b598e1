package openssh

import (
	"context"
	"path/filepath"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// This file handles logins to the user's personal account. Unlike the accounts that roles name, that account may accept
// the user's ordinary SSH keys without a grant.
//
// If the user has a grant, ssh offers both its certificate and the ordinary keys. If a user who is listed in the policy
// has no grant, ssh simply tries the login. We do not prompt them to request a role or wait for approval.

func isListed(c *cli.Connection) bool {
	_, listed := c.Policy().People[c.Person()]
	return listed
}

// ownIdentity is for a login to the user's personal account, when this computer has no certificate for it. It checks
// with the brokers whether the user has a grant for that account, and if so fetches the certificate. It contacts the
// brokers only if the user may request a non-emergency role for that account.
func (a *attempt) ownIdentity(ctx context.Context, account statement.Account) (identity, error) {
	none := identity{account: account}
	if roleFor(a.Connection, a.host, account, false) == "" || !a.updateBriefly(ctx) {
		return none, nil
	}
	if err := a.allowQuestions(ctx); err != nil {
		return none, err
	}
	return collectIdentity(ctx, a.Connection, a.host, account)
}

// defaultIdentities are the key files in ~/.ssh that ssh tries if no IdentityFile is configured.
var defaultIdentities = []string{"id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk",
	"id_ecdsa384_sk", "id_mldsa44_ed25519", "id_mldsa87_p384"}

// offer returns the ssh options that say which keys to log in with. For the user's personal account, their ordinary SSH
// keys follow the grant's certificate. Those keys may still work if pim-hostd is down and the host cannot check the
// grant.
func (a *attempt) offer(id identity) []string {
	options := id.options()
	if id.key == "" || !id.grant.OpensOwn(id.account) {
		return options
	}

	options = lists.Without(options, identitiesOnly)
	if id.inAgent { // Also name the certificate as a CertificateFile, so that ssh tries it before the other keys in the ssh-agent.
		options = append(options, "CertificateFile "+quotePath(id.key+keys.CertificateSuffix))
	}
	for _, name := range defaultIdentities {
		path := filepath.Join(a.Getenv("HOME"), ".ssh", name)
		if filepath.IsAbs(path) && checkPaths(`"%$`, path) == nil && filecheck.Exists(path) {
			options = append(options, "IdentityFile "+quotePath(path))
		}
	}
	return options
}
