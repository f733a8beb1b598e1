package hosts

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/pam/pool/tokenfile"
)

// tokenFlags holds the flags and the argument of host token.
type tokenFlags struct {
	name, expires, file string
	from                string
	poolKey, chain      string
	labels, addresses   []string
	signOnce            bool
}

func tokenCommand(env *cli.Env) *cobra.Command {
	var flags tokenFlags
	cmd := &cobra.Command{
		Use:   "token NAME | --from FILE",
		Short: "create a token that lets one machine enrol as a host",
		Long: "The token sets the name, labels and addresses of the host. It is signed with your own key and\n" +
			"written to a file that only you can read. Move the file to the machine and run pim-hostd enrol FILE\n" +
			"there.",
		Example: "  pim-ssh host token db1 --label tier=db --address db1 --out db1.token\n" +
			"\n  # One token for each line of hosts.txt, such as: db1 tier=db 10.0.0.5\n" +
			"  pim-ssh host token --from hosts.txt --out tokens",
		Args: func(cmd *cobra.Command, args []string) error {
			if flags.from != "" {
				return cli.NoArgs("pim-ssh host token --from hosts.txt")(cmd, args)
			}
			return cli.OneArg("NAME", "pim-ssh host token db1 --label tier=db")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.name = strings.Join(args, "")
			switch {
			case flags.signOnce && flags.from == "":
				return cli.Usage("pim-ssh host token --from hosts.txt --sign-once", "--sign-once requires --from")
			case flags.poolKey != "" || flags.chain != "":
				return runPoolToken(env, flags)
			case flags.from != "":
				return runTokens(cmd.Context(), env, flags)
			}
			return runToken(cmd.Context(), env, flags)
		},
	}

	set := cmd.Flags()
	set.StringSliceVar(&flags.labels, "label", nil, "a label, as `KEY=VALUE`, that roles use to select hosts; can be repeated")
	set.StringSliceVar(&flags.addresses, "address", nil,
		"the `ADDRESS` that ssh connects to: a name or IP address, with an optional :PORT; can be repeated (default: NAME)")
	set.StringVar(&flags.from, "from", "",
		"create a token for each line of this `FILE` (name, labels, addresses); --out is then a directory")
	set.BoolVar(&flags.signOnce, "sign-once", false,
		"with --from, touch your security key only once; these hosts and their users need 0.5.0 or later")
	set.StringVar(&flags.poolKey, "pool-key", "", "sign with the provisioning key in this `FILE`, for the pool that "+
		"matches NAME")
	set.StringVar(&flags.chain, "chain", "", "the signed policy `FILE`; required with --pool-key")
	set.StringVar(&flags.expires, "expires", "24h", "how long the token is valid, as a `DURATION`")
	cmd.Flags().StringVar(&flags.file, "out", "", "write the token to `FILE` (default: NAME.token)")
	_ = cmd.RegisterFlagCompletionFunc("label", cli.Complete(env, completeLabels)) // fails only for an unknown flag
	return cmd
}

func runToken(ctx context.Context, env *cli.Env, flags tokenFlags) error {
	body, err := flags.body()
	if err != nil {
		return err
	}
	c, life, err := connectAsOperator(ctx, env, flags)
	if err != nil {
		return err
	}

	enrolled := conflictingHosts(ctx, c, body)
	if slices.ContainsFunc(enrolled, func(host api.HostView) bool { return host.Name == body.Name }) {
		env.Term.Warn("%s is already enrolled; to change its labels, run: pim-ssh host label %[1]s KEY=VALUE; only "+
			"if another machine replaces it, run: pim-ssh host remove %[1]s", body.Name)
	}
	warnOfListedLabels(c, body)
	warnOfUnusedLabels(c, body.Labels)
	warnOfSharedAddresses(env, enrolled, body)
	warnOfLostSettings(env, flags, body)

	path := cmp.Or(flags.file, flags.name+".token")
	files, err := signTokens(ctx, c, life, body)
	if err != nil {
		return err
	}
	if err := saveToken(env, files[0], path, c.Clock().Add(life)); err != nil || env.JSON() {
		return err
	}
	env.Term.Info("%s can enrol until %s; move the file to that machine and run: pim-hostd enrol %s", body.Name,
		env.Time(env.Clock().Add(life)), filepath.Base(path))
	return nil
}

func saveToken(env *cli.Env, file tokenfile.File, path string, expires statement.Time) error {
	if err := writeTokenFile(path, file); err != nil {
		return err
	}
	if env.JSON() {
		return env.Term.JSON(map[string]any{"name": file.Name, "file": path, "expires": expires})
	}
	env.Term.Result("%s", path)
	return nil
}

// body builds an unsigned token from the name, labels and addresses on the command line.
func (flags tokenFlags) body() (statement.HostToken, error) {
	name, err := statement.ParseHostName(flags.name)
	if err != nil {
		return statement.HostToken{}, cli.Usage("a name such as db1", "%v", err)
	}
	labels, err := cli.ParseLabels(flags.labels)
	if err != nil {
		return statement.HostToken{}, err
	}

	addresses, err := parseAddresses(flags.addresses, nil)
	if err != nil {
		return statement.HostToken{}, cli.Usage("--address db1.example.org, or --address 10.0.0.5:2222", "%v", err)
	}
	if len(addresses) == 0 {
		addresses = []string{string(name)}
	}
	return statement.HostToken{Name: name, Labels: labels, Addresses: addresses}, nil
}

// signTokens gives each host token a new one-time key, signs all tokens with one signature, and returns the token
// files.
func signTokens(ctx context.Context, c *cli.Connection, life statement.Seconds,
	bodies ...statement.HostToken) ([]tokenfile.File, error) {
	history := c.Chain().Export()
	var files []tokenfile.File
	for i, body := range bodies {
		seed, err := statement.NewSeed(c.Random)
		if err != nil {
			return nil, err
		}
		if err := completeToken(c, &bodies[i], life, seed); err != nil {
			return nil, err
		}
		files = append(files, tokenfile.File{Chain: history, Secret: seed, Name: body.Name})
	}

	if _, err := statement.BatchTokens(bodies); err != nil {
		return nil, cli.Usage("correct that, and run the command again", "%v", err)
	}
	proof, err := c.Sign(ctx, bodies[0], client.NoTouch)
	if err != nil {
		return nil, err
	}

	for i, body := range bodies {
		if proof.Payload, err = statement.Encode(body); err != nil {
			return nil, err
		}
		files[i].Token = proof
	}
	return files, nil
}

// completeToken prepares a host's enrolment token for signing. It sets the header, the expiry time, and the public half
// of the key that the host derives from the seed, and uses once to enrol.
func completeToken(c *cli.Connection, body *statement.HostToken, life statement.Seconds, seed []byte) (err error) {
	if _, body.Key, err = c.Policy().KeyType().FromSeed(seed); err != nil {
		return err
	}
	if body.Head, err = c.Head(statement.KindHostToken, life); err != nil {
		return err
	}
	body.Expires = body.Created.Add(life)
	if listed := c.Policy().AddressesOf(body.Name, body.Addresses); !slices.Equal(listed, body.Addresses) {
		c.Term.Warn("ssh will look for %s at %s, the address that the policy gives this name; to use %s, a steward "+
			"runs: pim-ssh host address %[1]s --reset", body.Name, cli.List(listed), cli.List(body.Addresses))
	}
	return poolenrol.CheckOutside(c.Policy(), *body)
}

// writeTokenFile creates a file that only its owner can read. It never overwrites an existing file.
func writeTokenFile(path string, file tokenfile.File) error {
	data, err := file.Encode()
	if err != nil {
		return err
	}

	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return cli.Usage("remove it, or choose another file with --out", "%s already exists", path)
	}
	if err != nil {
		return err
	}

	_, err = out.Write(append(data, '\n'))
	if err = errors.Join(err, out.Sync(), out.Close()); err != nil {
		os.Remove(path) // a partial file would block the next attempt
	}
	return err
}
