package login

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/sso"
)

const addSSOExample = "pim-ssh policy add-sso corp --url https://id.corp.example --client pim-ssh"

// AddSSOCommand is pim-ssh policy add-sso.
func AddSSOCommand(env *cli.Env) *cobra.Command {
	var flags cli.EditFlags
	var entry policy.Issuer
	var groups, caFile string
	cmd := &cobra.Command{
		Use:   "add-sso NAME --url URL --client ID [KEY=VALUE...]",
		Short: "add an identity provider to policy.yaml, and propose the result",
		Long: "First register a public application at the identity provider, with the redirect URIs\n" +
			"http://127.0.0.1:7480/callback and the same with 7481 and 7482. The command reads the provider's\n" +
			"OIDC configuration, and adds it to the policy as NAME.\n\n" +
			"Give the provider's other settings as KEY=VALUE, where VALUE is one line of YAML. An SSO session\n" +
			"lasts 12 hours unless you set lasts.\n\n" +
			"SSO users get no access until a role names one of their groups, as in NAME:dba.",
		Example: "  " + addSSOExample + " \\\n    subject=oid \"scopes=[profile, groups]\"",
		Args:    cli.SomeArgs("NAME", addSSOExample),
		RunE: func(cmd *cobra.Command, args []string) error {
			settings := args[1:]
			if err := policyedit.CheckSettings(settings, addSSOExample+" subject=oid"); err != nil {
				return err
			}
			name, err := statement.ParseIssuerName(args[0])
			switch {
			case err != nil:
				return cli.Usage(addSSOExample, "%v", err)
			case !sso.IsHTTPS(entry.URL) || entry.Client == "":
				return cli.Usage(addSSOExample, "--client and an https --url are required")
			case caFile != "":
				pem, err := bounded.ReadFile(caFile)
				if err != nil {
					return cli.Invalid("--ca with a file of PEM certificates", "%v", err)
				}
				entry.CA = string(pem)
			}

			return addSSO(cmd.Context(), env, flags, name, entry, groups, settings)
		},
	}

	set := cmd.Flags()
	set.StringVar(&entry.URL, "url", "", "the identity provider's issuer `URL`")
	set.StringVar(&entry.Client, "client", "", "the client `ID` of the application that you registered")
	set.StringVar(&groups, "groups", "groups", "the `CLAIM` of the ID token that lists the user's groups")
	set.StringVar(&caFile, "ca", "", "a `FILE` with the certificates of the provider's private CA")
	flags.Add(cmd)
	return cmd
}

func addSSO(ctx context.Context, env *cli.Env, flags cli.EditFlags, name statement.IssuerName, entry policy.Issuer,
	groups string, settings []string) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}

	p, err := sso.Discover(ctx, name, entry)
	// Replace discover's hint, which assumes that the provider is already in the policy.
	if refused, is := errors.AsType[*broker.Error](err); is {
		return broker.Refusef(refused.Kind, "check --url, and add --ca FILE if the provider uses a private CA; "+
			"a proxy's CA belongs in this computer's trust store instead", "%w", err)
	}
	if err != nil {
		return err
	}
	if err := checkCA(ctx, policy.KeySource{URL: p.Discovery.KeysURL, CA: entry.CA}); err != nil {
		return err
	}

	outcome, err := policyedit.Edit(ctx, c, flags, func(e *policyfile.Editor, doc *policy.Document) error {
		old, exists := doc.Issuers[name]
		if exists && (old.URL != entry.URL || old.Client != entry.Client) {
			return cli.Invalid("choose another name, or edit policy.yaml", "the policy already has another identity provider named %s", name)
		}
		for _, setting := range [][2]string{{"url", entry.URL}, {"keys", p.Discovery.KeysURL}, {"client", entry.Client},
			{"groups", groups}, {"lasts", "12h"}, {"ca", entry.CA}} {
			if !exists && setting[1] != "" {
				e.Set(policyfile.Word(setting[1]), "issuers", string(name), setting[0])
			}
		}
		policyedit.ApplySettings(e, settings, "issuers", string(name))
		return nil
	})
	if err != nil {
		return err
	}

	err = outcome.Print(env)
	env.Term.Info("no login has been tested yet; to test one, run:")
	env.Term.Info("pim-ssh login --check %s", outcome.File)
	return err
}
