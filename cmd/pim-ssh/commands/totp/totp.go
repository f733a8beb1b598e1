package totp

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/boombuler/barcode/qr"
	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/totpcode"
)

// enrolledJSON is what `totp enrol -o json` prints.
type enrolledJSON struct {
	Person   statement.Person `json:"person"`
	Recovery []string         `json:"recovery"`
}

// Command is pim-ssh account totp.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "totp",
		Short: "manage MFA with an authenticator app (TOTP)",
		Long: "Some roles require a TOTP code in addition to your signature. The brokers verify the codes, and\n" +
			"store your TOTP secret encrypted with their own keys.\n\n" +
			"Hosts cannot verify TOTP codes. If MFA for a role must not depend on the brokers, require a\n" +
			"security key instead.",
		Example: "  pim-ssh account totp enrol\n  pim-ssh account totp status",
	}
	cmd.AddCommand(enrolCommand(env), statusCommand(env), resetCommand(env))
	return cli.Group(cmd)
}

func enrolCommand(env *cli.Env) *cobra.Command {
	var old string
	cmd := &cobra.Command{
		Use:     "enrol",
		Aliases: []string{"enroll"},
		Short:   "set up an authenticator app by scanning a QR code",
		Long: "Creates a TOTP secret and shows it in the terminal, as a QR code and as text. After you enter the\n" +
			"first code from your app, the secret is encrypted and sent to the brokers.\n\n" +
			"The command then prints ten recovery codes. Each can be used once instead of a TOTP code, and they\n" +
			"are never shown again. To replace your secret, enrol again and enter a code from the old one.",
		Example: "  pim-ssh account totp enrol\n\n" +
			"  # Move to a new phone, using a code from the old one\n" +
			"  pim-ssh account totp enrol --code 123456",
		Args: cli.NoArgs("pim-ssh account totp enrol"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			return enrol(ctx, c, totpcode.Normalise(old))
		}),
	}
	cmd.Flags().StringVar(&old, "code", "", "a TOTP `CODE` from your old secret, or a recovery code")
	return cmd
}

func enrol(ctx context.Context, c *cli.Connection, old string) error {
	if err := c.CheckListedKey("enrolling an authenticator app"); err != nil {
		return err
	}

	old, err := askOldCode(ctx, c, old)
	if err != nil {
		return err
	}

	seed, err := totp.Generate(c.Random, c.Person())
	if err != nil {
		return err
	}
	sealed, err := totp.Seal(seed, c.Policy())
	if err != nil {
		return err
	}

	if err := showSeed(c, seed); err != nil {
		return err
	}
	first, err := askFirstCode(ctx, c, seed)
	if err != nil {
		return err
	}

	head, err := c.Head(statement.KindFactor, client.FilingLife)
	if err != nil {
		return err
	}
	if _, err := c.Submit(ctx, statement.Factor{Head: head, Action: statement.EnrolFactor, Sealed: sealed, First: first,
		Code: old}); err != nil {
		return err
	}

	c.Term.Info("enrolled. Store these recovery codes somewhere other than your phone. Each works once, and they " +
		"will not be shown again")
	if err := printRecoveryCodes(c, seed); err != nil {
		// Writing to stdout failed, so show the recovery codes directly on the terminal. The user has no other way to
		// get them.
		return errors.Join(err, c.Term.Picture(nil, seed.Recovery...))
	}
	return nil
}

func printRecoveryCodes(c *cli.Connection, seed totp.Seed) error {
	if c.JSON() {
		return c.Term.JSON(enrolledJSON{Person: c.Person(), Recovery: seed.Recovery})
	}
	for _, code := range seed.Recovery {
		c.Term.Result("%s", code)
	}
	return c.Results.Err()
}

// showSeed shows a new TOTP secret on the terminal and nowhere else.
func showSeed(c *cli.Connection, seed totp.Seed) error {
	uri, err := seed.URI("pim-ssh", c.Person())
	if err != nil {
		return err
	}

	// Omit the parameters that apps assume anyway, so that the QR code fits in 24 rows.
	short := strings.NewReplacer("algorithm=SHA1&", "", "digits=6&", "", "period=30&", "", "issuer=pim-ssh&", "").Replace(uri)
	dark, err := cli.QRCode(short, qr.L)
	if err != nil {
		return err
	}

	if err = c.Term.Picture(nil, uri); err == nil {
		err = c.Term.Picture(dark, "scan it in your app, or enter this secret: "+seed.Text())
	}
	if errors.Is(err, term.ErrNoInput) {
		return cli.Usage("pim-ssh account totp enrol, in a terminal",
			"the TOTP secret can only be shown in a terminal (%v)", err)
	}
	return err
}

// attempts is how many tries the user gets to enter a correct code during enrolment. If all of them fail, the clock of
// the phone or of this machine is probably wrong.
const attempts = 3

// askFirstCode prompts for a code from the newly set up app, and checks it locally before enrolment.
func askFirstCode(ctx context.Context, c *cli.Connection, seed totp.Seed) (string, error) {
	for range attempts {
		answer, err := c.Term.Ask(ctx, "enter the code that your app shows now")
		if err != nil {
			return "", err
		}
		typed := totpcode.Normalise(answer)
		if _, right := seed.Check(typed, c.Clock()); right {
			return typed, nil
		}
		c.Term.Warn("wrong code; this machine's clock says %s", c.Clock())
	}
	return "", cli.Invalid("check the clocks on your phone and this machine, then run: pim-ssh account totp enrol",
		"too many wrong codes: nothing was enrolled")
}

func statusCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "status",
		Short:   "show whether you are enrolled and brokers can verify your codes",
		Example: "  pim-ssh account totp status",
		Args:    cli.NoArgs("pim-ssh account totp status"),
		RunE:    env.Connected(showStatus),
	}
}

func resetCommand(env *cli.Env) *cobra.Command {
	var why string
	cmd := &cobra.Command{
		Use:   "reset USER",
		Short: "delete a user's TOTP secret so they can enrol again (operators)",
		Long: "Use this when a user has lost both their phone and their recovery codes, or is locked out after too\n" +
			"many wrong codes. Only operators can run this command.\n\n" +
			"First make sure that the request really comes from that user. Until they enrol again, they cannot\n" +
			"do anything that requires a TOTP code.",
		Example:           "  pim-ssh account totp reset alice --why \"lost phone, confirmed by video call\"",
		ValidArgsFunction: cli.CompleteFirst(env, listedUsers),
		Args:              cli.OneArg("USER", "pim-ssh account totp reset USER --why \"…\""),
		RunE: func(cmd *cobra.Command, args []string) error {
			if why == "" {
				return cli.Usage(fmt.Sprintf("pim-ssh account totp reset %s --why \"…\"", args[0]),
					"a reason is required; it is saved in the audit log")
			}
			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			return reset(cmd.Context(), c, statement.Person(args[0]), why)
		},
	}
	cmd.Flags().StringVar(&why, "why", "", "the reason, as `TEXT` that is saved in the audit log")
	return cmd
}

// listedUsers are the users who can have a TOTP secret. Workload identities cannot.
func listedUsers(_ context.Context, c *cli.Connection, _ string) []string {
	return cli.Names(c.Policy().People)
}

func reset(ctx context.Context, c *cli.Connection, of statement.Person, why string) error {
	doc := c.Policy()
	if _, known := doc.People[of]; !known {
		return cli.Missing("pim-ssh policy show", "no such user: %s%s", of,
			cli.DidYouMean(string(of), listedUsers(ctx, c, "")))
	}
	if err := c.CheckAdmin(statement.Operator); err != nil {
		return err
	}

	head, err := c.Head(statement.KindFactor, client.FilingLife)
	if err != nil {
		return err
	}
	answer, err := c.Submit(ctx, statement.Factor{Head: head, Action: statement.ResetFactor, Of: of, Reason: why})
	if err != nil {
		return err
	}

	if c.JSON() {
		return c.Term.JSON(filedJSON{Index: answer.Index})
	}
	c.Term.Info("deleted the TOTP secret of %s, who can now enrol again with: pim-ssh account totp enrol", of)
	return nil
}

// filedJSON is the JSON output of a command whose only result is the index of an audit log event.
type filedJSON struct {
	Index uint64 `json:"index"`
}

// askOldCode returns a code from the user's current TOTP secret if they are already enrolled, prompting if needed.
func askOldCode(ctx context.Context, c *cli.Connection, typed string) (string, error) {
	factor, err := totpcode.ReadStatus(ctx, c)
	if err == nil && totpcode.NoBrokerCanDecrypt(c, factor) {
		return "", cli.Denied(totpcode.UnreadableHint(c, factor), "no broker can verify codes from your old TOTP secret")
	}
	if err != nil || typed != "" || !factor.Enrolled {
		return typed, err
	}
	answer, err := c.Term.Ask(ctx, "you are already enrolled; enter a code from your old TOTP secret, or a recovery code")
	if errors.Is(err, term.ErrNoInput) {
		return "", cli.Usage("pim-ssh account totp enrol --code CODE, in a terminal", "you are already enrolled, so a code "+
			"from your old secret is required: %v", err)
	}
	return totpcode.Normalise(answer), err
}

func showStatus(ctx context.Context, c *cli.Connection, _ []string) error {
	factor, err := totpcode.ReadStatus(ctx, c)
	if err != nil {
		return err
	}
	if c.JSON() {
		return c.Term.JSON(factor)
	}
	c.Term.Result("%s", totpcode.StatusCell(c, factor))
	if !factor.Enrolled {
		c.Term.Info("enrol with: pim-ssh account totp enrol")
	}
	if len(factor.UnreadableBy) > 0 {
		c.Term.Info("%s", totpcode.UnreadableHint(c, factor))
	}
	return nil
}
