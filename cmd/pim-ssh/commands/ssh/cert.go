package ssh

import (
	"context"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/openssh"
)

// certJSON is what `access cert -o json` prints.
type certJSON struct {
	Grant       broker.GrantID `json:"grant"`
	Where       string         `json:"where"` // "ssh-agent" or the path of the private key
	Until       statement.Time `json:"until"`
	Certificate string         `json:"certificate"`
}

// CertCommand is pim-ssh access cert.
func CertCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cert ID",
		Short: "fetch a grant's SSH certificate and save it for ssh",
		Long: "The certificate is verified against the grant, and saved with its key in the runtime directory. If\n" +
			"you have not run pim-ssh login --setup, both are also added to the ssh-agent. The public certificate\n" +
			"is printed.\n\n" +
			"If the key that was created for the request is lost, this creates a new key and signs a request\n" +
			"for a new certificate.",
		Example: "  pim-ssh access cert g-7k2mq4x\n\n" +
			"  # Also save a copy of the public certificate\n" +
			"  pim-ssh access cert g-7k2mq4x --out db1-cert.pub",
		Args:              cli.OneArg("ID", "pim-ssh status"),
		ValidArgsFunction: cli.CompleteIDs(env, grants.Own),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, args []string) error {
			return printCertificate(ctx, c, args[0])
		}),
	}
	cli.RedirectFlag(cmd, env)
	return cmd
}

func printCertificate(ctx context.Context, c *cli.Connection, id string) error {
	r, err := grants.Find(ctx, c, id)
	if err != nil {
		return err
	}
	certificate, where, err := grants.Collect(ctx, c, r, nil)
	if err != nil {
		return err
	}

	line := string(ssh.MarshalAuthorizedKey(certificate))
	if c.JSON() {
		return c.Term.JSON(certJSON{Grant: r.GrantID(), Where: where, Until: r.Grant.Until,
			Certificate: line[:len(line)-1]})
	}

	c.Term.Bytes([]byte(line))
	if r.Grant.From > c.Clock() {
		c.Term.Info("%s starts at %s and ends at %s; certificate in: %s", r.GrantID(), c.Time(r.Grant.From),
			c.Instant(r.Grant.Until), where)
		return nil
	}
	c.Term.Info("%s is valid until %s; certificate in: %s", r.GrantID(), c.Until(r.Grant.Until), where)
	openssh.SuggestLogins(ctx, c, *r.Grant)
	return nil
}
