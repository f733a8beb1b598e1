package ssh

import (
	"context"
	"path/filepath"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// A user may be able to log in to their personal account without a grant. So a grant only adds a certificate to the
// keys that ssh offers anyway, and a user who is listed in the policy is never prompted for a reason or kept waiting.

func isListed(c *cli.Connection) bool {
	_, listed := c.Policy().People[c.Person()]
	return listed
}

// ownIdentity looks for a grant for the user's personal account when there is no local certificate. It asks the brokers
// only if the user is eligible for a role that gives this account.
func (a *attempt) ownIdentity(ctx context.Context, account statement.Account) (identity, error) {
	none := identity{account: account}
	if roleFor(a.Connection, a.host, account) == "" || !a.updateBriefly(ctx) {
		return none, nil
	}
	if err := a.allowQuestions(ctx); err != nil {
		return none, err
	}
	return collectIdentity(ctx, a.Connection, a.host, account)
}

// defaultIdentities are the key files in ~/.ssh that ssh tries if no IdentityFile is configured.
var defaultIdentities = []string{"id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk"}

// offer returns the ssh options for an identity. For a personal account, the user's usual keys are offered after the
// certificates, in case the host's agent is down.
func (a *attempt) offer(id identity) []string {
	options := id.options()
	if id.key == "" || !id.grant.OpensOwn(id.account) {
		return options
	}

	options = slices.DeleteFunc(options, func(option string) bool { return option == identitiesOnly })
	if id.inAgent { // ssh tries a CertificateFile before the keys in the ssh-agent
		options = append(options, "CertificateFile "+quotePath(id.key+keys.CertificateSuffix))
	}
	for _, name := range defaultIdentities {
		if path := filepath.Join(a.Getenv("HOME"), ".ssh", name); filepath.IsAbs(path) && checkPaths(`"%$`, path) == nil && exists(path) {
			options = append(options, "IdentityFile "+quotePath(path))
		}
	}
	return options
}
