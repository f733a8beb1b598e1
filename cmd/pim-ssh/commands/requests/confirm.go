package requests

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// ConfirmCommand is pim-ssh confirm.
func ConfirmCommand(env *cli.Env) *cobra.Command {
	var flags requestflow.RequestFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "confirm CODE",
		Short: "confirm a request that you started on a host with pim-ssh sudo",
		Long: "This shows the command that was typed on the host, as signed by that host, and asks you to confirm\n" +
			"it. It then requests the role with your own key and waits, as pim-ssh request does. The command on\n" +
			"the host runs automatically once the request is granted. You get the whole role on that host\n" +
			"until the grant ends, not only that command.\n\n" +
			"Confirm only a command that you have just typed yourself. If someone sends you a code, treat it as\n" +
			"an attack.",
		Example:           "  pim-ssh confirm k7m2-9qxt\n  pim-ssh confirm k7m2-9qxt --why \"INC-42 replica lag\" --for 30m",
		Args:              cli.OneArg("CODE", "run pim-ssh sudo COMMAND on the host to get a code"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return confirmRequest(cmd.Context(), env, args[0], flags, yes)
		},
	}

	flags.Register(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}

// hostRequest is a host's signed report of a command that a user typed there with pim-ssh sudo.
type hostRequest struct{ statement.Report }

func confirmRequest(ctx context.Context, env *cli.Env, typed string, flags requestflow.RequestFlags, yes bool) error {
	code, err := parseConfirmationCode(typed)
	if err != nil {
		return cli.Usage("pim-ssh confirm k7m2-9qxt", "%v", err)
	}

	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if err := c.WithSignIn(ctx, c.CheckCanSign); err != nil {
		return err
	}

	asked, err := readHostRequest(ctx, c, code)
	if err != nil {
		return err
	}

	role := asked.Asked.Role
	if err := requestflow.SignInToBeEligible(ctx, c, role, flags); err != nil {
		return err
	}

	if flags, err = asked.defaults(flags); err != nil {
		return err
	}
	body, err := requestflow.DraftRequest(ctx, c, role, requestflow.RoleScope{Names: []statement.HostName{asked.Host}}, flags)
	if err != nil {
		return err
	}

	if body.Reason, err = confirmTyped(ctx, c, asked, body.Request, yes); err != nil {
		return err
	}
	if err := body.RefreshTimestamps(c); err != nil {
		return err
	}
	if err := requestflow.CheckLimits(c, body); err != nil {
		return err
	}

	// Keep this format stable: a pending request is resumed only if its signed reason is identical.
	body.Reason = fmt.Sprintf("%s [%s]", body.Reason, asked.commandLine())
	return requestflow.SubmitOrResume(ctx, c, body)
}

// readHostRequest fetches and verifies the command that the user ran with pim-ssh sudo on a host, given the
// confirmation code that was printed there. The host signs its report of the command, so a broker cannot forge one. It
// can only hide the report or replay an old one.
func readHostRequest(ctx context.Context, c *cli.Connection, code statement.AskCode) (hostRequest, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return hostRequest{}, err
	}
	proof, err := brokers.Ask(ctx, code)
	if broker.KindOf(err) == broker.Missing {
		hint := "run pim-ssh sudo COMMAND on the host; if someone sent you this code, tell your security team"
		return hostRequest{}, cli.Missing(hint, "%v", err)
	}
	if err != nil {
		return hostRequest{}, err
	}

	hosts, err := c.HostsNamed(ctx, summary.Body[statement.Report](proof).Host)
	if err != nil {
		return hostRequest{}, err
	}
	return VerifyHostRequest(c, proof, code, hosts)
}

// VerifyHostRequest verifies a host's report that someone ran pim-ssh sudo there. The report must contain the given
// confirmation code, name the user's own account, and have been signed recently by an enrolled host.
func VerifyHostRequest(c *cli.Connection, proof statement.Proof, code statement.AskCode,
	hosts map[statement.HostName]client.Host) (hostRequest, error) {
	const hint = "do not confirm it; tell an operator"
	opened, err := statement.Open(proof)
	if err != nil {
		return hostRequest{}, cli.Denied(hint, "the broker's answer for code %s failed verification: %v", code.Display(), err)
	}
	report, is := opened.Body.(statement.Report)
	if !is || report.What != statement.CommandRequested || report.Asked.Code != code ||
		report.Deployment != c.Chain().Deployment() {
		return hostRequest{}, cli.Denied(hint, "the broker's answer does not belong to code %s", code.Display())
	}

	_, unsigned := hosts[report.Host].Report(&proof, statement.CommandRequested)
	now := c.Clock()
	switch own := c.OwnAccount(); {
	case unsigned != nil:
		return hostRequest{}, cli.Denied(hint, "the broker's answer for code %s is not signed by the enrolled host %s",
			code.Display(), report.Host)
	case !isOwnAccount(c.Person(), own, report.Account):
		return hostRequest{}, cli.Denied(hint, "code %s belongs to the account %s on %s, but your account is %s", code.Display(),
			report.Account, report.Host, cmp.Or(string(own), "none"))
	case report.At > now.Add(broker.MaxAhead) || now >= report.At.Add(statement.AskCodeLife+broker.MaxAhead):
		return hostRequest{}, broker.Refusef(broker.Expired, "run the command on the host again: pim-ssh sudo COMMAND",
			"code %s has expired: it was valid for ten minutes from %s",
			code.Display(), c.Instant(report.At))
	}
	return hostRequest{report}, nil
}

// isOwnAccount reports whether the named account is the user's own. For SSO users it ignores case, as the brokers do,
// because the identity provider may report "Alice" for the account that a host calls "alice".
func isOwnAccount(person statement.Person, own, named statement.Account) bool {
	return own == named || (person.FromDirectory() && own.Folded() == named.Folded())
}

// defaults fills in a missing --for or --why with the value from the pim-ssh sudo command on the host. It refuses a
// --for that is longer than that command asked for.
func (r hostRequest) defaults(flags requestflow.RequestFlags) (requestflow.RequestFlags, error) {
	most := r.Asked.Duration
	flags.Duration = cmp.Or(flags.Duration, most.Text())
	duration, err := cli.ParseDuration(flags.Duration)
	if err != nil {
		return flags, err
	}
	if duration > most {
		return flags, cli.Usage("--for "+most.Text(), "the command requested %s on %s; you can confirm that "+
			"duration or a shorter one",
			most.Text(), r.Host)
	}
	flags.Reason = cmp.Or(flags.Reason, r.Why)
	return flags, nil
}

// commandLine formats the command for approvers.
func (r hostRequest) commandLine() string { return fmt.Sprintf("sudo -u %s %s", r.Asked.As, r.Command) }

// confirmTyped shows the command that someone ran with pim-ssh sudo on the host, and asks the user to confirm that it
// was them. It returns the reason to put in the request, prompting for one if needed.
func confirmTyped(ctx context.Context, c *cli.Connection, r hostRequest, body statement.Request, yes bool) (reason string, err error) {
	card := requestview.DraftCard(ctx, c, body).With([]term.Field{
		{Label: "command", Weight: term.Notable, Lines: []string{r.commandLine()}, Quoted: true},
		{Label: "warning", Weight: term.Notable, Tone: term.Waiting, Lines: []string{
			"this requests the whole role, not only this command",
			"confirm only if you have just typed this command yourself;",
			"if someone sent you this code, it is an attack"}},
	})
	card.Title = fmt.Sprintf("typed on %s by the account %s at %s", r.Host, r.Account, c.Time(r.At))

	question := fmt.Sprintf("did you type this on %s yourself, and do you want to request %s?", r.Host, body.Role)
	ifNot := fmt.Sprintf("if it was not you, tell your security team: someone is logged in as %s on %s", r.Account, r.Host)
	if err := c.Agree(ctx, card, yes, question, cli.Invalid(ifNot, "nothing was requested")); err != nil {
		return "", err
	}

	reason = body.Reason
	if reason == "" && (!yes || c.MayAsk()) {
		reason, err = c.Term.Ask(ctx, "reason (shown to approvers)")
	}
	if err == nil && reason == "" {
		err = cli.Usage(fmt.Sprintf("pim-ssh confirm %s --why \"…\"", r.Asked.Code.Display()),
			"a reason is required; approvers read it before they decide")
	}
	return reason, err
}

// parseConfirmationCode parses a confirmation code leniently. It ignores case, dashes and spaces, and reads o as 0, and i or l as
// 1.
func parseConfirmationCode(typed string) (statement.AskCode, error) {
	lookalikes := strings.NewReplacer("-", "", " ", "", "o", "0", "i", "1", "l", "1")
	code, err := statement.ParseAskCode(lookalikes.Replace(strings.ToLower(typed)))
	if err != nil {
		return "", fmt.Errorf("invalid code %.20q: expected eight letters and digits, such as k7m2-9qxt", typed)
	}
	return code, nil
}
