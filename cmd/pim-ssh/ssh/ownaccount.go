package ssh

import (
	"context"
	"path/filepath"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// A person's own account may open without a grant too. So a grant for it only adds a certificate to what ssh offers
// anyway, and a listed person is never asked for a reason or kept waiting.

func isListed(c *cli.Connection) bool {
	_, listed := c.Policy().People[c.Person()]
	return listed
}

// ownIdentity finds a grant for the person's own account, for which no certificate is here. It asks brokers only if a
// role would give one.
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

// defaultIdentities are the files in ~/.ssh that ssh tries while its configuration names none.
var defaultIdentities = []string{"id_rsa", "id_ecdsa", "id_ecdsa_sk", "id_ed25519", "id_ed25519_sk"}

// offer returns the options for an identity. At the person's own account their usual keys follow the certificates, for a
// host whose agent is dead.
func (a *attempt) offer(id identity) []string {
	options := id.options()
	if id.key == "" || !id.grant.OpensOwn(id.account) {
		return options
	}
	options = slices.DeleteFunc(options, func(option string) bool { return option == identitiesOnly })
	if id.inAgent { // CertificateFile comes before the keys of the ssh-agent
		options = append(options, "CertificateFile "+quotePath(id.key+keys.CertificateSuffix))
	}
	for _, name := range defaultIdentities {
		if path := filepath.Join(a.Getenv("HOME"), ".ssh", name); filepath.IsAbs(path) && checkPaths(`"%$`, path) == nil && exists(path) {
			options = append(options, "IdentityFile "+quotePath(path))
		}
	}
	return options
}
