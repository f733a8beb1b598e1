package grants

import (
	"context"
	"crypto"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// Collect fetches a grant's certificate, and stores it for ssh with its key. It returns the certificate and its location.
//
// The private argument is the key that the request names. If it is nil, Collect uses the certificate or the key that this
// computer has. It generates a new key if there is none, or if the policy now requires another key type.
func Collect(ctx context.Context, c *cli.Connection, r client.Request,
	private crypto.Signer) (certificate *ssh.Certificate, where string, err error) {
	if private == nil {
		if err := CheckUsable(c, r); err != nil {
			return nil, "", err
		}
		if r.Admin != "" {
			return nil, "", broker.Refuse(broker.Denied, "certificate-for-admin", r.GrantID(), r.Role)
		}
		if r.IsCommand() {
			return nil, "", cli.Denied("repeat the pim-ssh run that requested it", "%s is for one command", cli.ShortID(r.GrantID()))
		}
		if certificate, where := c.Grants.Certificate(*r.Grant); where == keys.InAgent {
			learnHostsOf(ctx, c, *r.Grant)
			return certificate, where, c.Grants.LinkLogins()
		}
		if private, err = c.Grants.SavedKey(r.Dossier.Stem()); err != nil {
			return nil, "", err
		}
	}

	var key statement.Key
	if private != nil {
		// Ignore the error. An empty key fails the type check below, so a new key is generated.
		key, _ = statement.KeyOfPublic(private.Public())
	}
	if !key.Is(c.Policy().GrantKeyType()) {
		private, key, err = c.NewGrantKey()
	}
	if err != nil {
		return nil, "", err
	}

	if certificate, err = c.Certificate(ctx, &r, key); err != nil {
		return nil, "", err
	}

	if err := c.Grants.RemoveEnded(ctx); err != nil {
		c.Term.Warn("cannot remove the certificates of ended grants: %s", err)
	}
	if err := c.Grants.SaveGrantProof(r.Dossier); err != nil {
		return nil, "", err
	}

	learnHostsOf(ctx, c, *r.Grant)
	where, err = c.Grants.Put(*r.Grant, private, certificate, !filecheck.Exists(NoAgentPath(c.Env)))
	return certificate, where, err
}

// NoAgentPath returns the path of the marker file that keeps certificates out of the ssh-agent, or "" if there is no
// home directory.
func NoAgentPath(env *cli.Env) string {
	path, _ := env.StatePath("no-agent")
	return path
}

// learnHostsOf saves the hosts of a grant, so that ssh can reach them even if the brokers are down.
func learnHostsOf(ctx context.Context, c *cli.Connection, g broker.Grant) {
	if g.HasOpenHosts() {
		c.HostsUnder(ctx, g, api.HostFilter{})
		return
	}
	unknown := lists.Drop(g.Hosts, func(name statement.HostName) bool {
		known, _ := c.KnownHosts(string(name)) // on error, treat the host as unknown
		return len(known) > 0
	})

	if len(unknown) == 0 {
		return
	}
	if _, err := c.HostsNamed(ctx, unknown...); err != nil {
		c.Term.Warn("cannot fetch the hosts of %s, so ssh may not know them: %s; try: pim-ssh status", cli.ShortID(g.ID), cli.Cause(err))
	}
}
