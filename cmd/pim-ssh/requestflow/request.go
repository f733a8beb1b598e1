package requestflow

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/rolehint"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/totpcode"
)

// RequestFlags holds the flags of request, extend and confirm.
type RequestFlags struct {
	Duration, Reason, Ticket, At string
	code                         string
	NoWait                       bool
	Timeout                      string

	Prompts bool // ask on the terminal for what is missing
	// offersEmergency is true if the user ran plain ssh and chose the role from a menu that also listed an emergency
	// role.
	offersEmergency bool

	CleansUp bool // the caller cancels the request after any error
	// If filed is set, it is called with the request once that has been submitted, and we return without waiting for a
	// decision. The caller must then fetch the certificate itself.
	filed func(client.Request)
}

// Register adds the flags to a command.
func (f *RequestFlags) Register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.Duration, "for", "",
		"how long you need access: a `DURATION` such as 1h or 90m (default: set by the role)")
	flags.StringVar(&f.Reason, "why", "", "the reason for the request; approvers see this `TEXT`")
	flags.StringVar(&f.Ticket, "ticket", "", "the `TICKET` that this request is for")
	flags.StringVar(&f.code, "totp", "",
		"a TOTP `CODE` or recovery code, if the role requires MFA")
	flags.BoolVar(&f.NoWait, "no-wait", false, "do not wait for a decision; get the certificate later with: pim-ssh status")
	flags.StringVar(&f.Timeout, "timeout", "",
		"stop waiting after this `DURATION`; the request stays open (default: when it expires)")
}

// RequestRole drafts a request for a role, and passes it to SubmitOrResume.
func RequestRole(ctx context.Context, c *cli.Connection, role statement.RoleName, where RoleScope, flags RequestFlags) error {
	body, err := DraftRequest(ctx, c, role, where, flags)
	if err != nil {
		return err
	}
	return SubmitOrResume(ctx, c, body, flags)
}

// DraftRequest builds an unsigned request from the user's input, and checks it against the role's limits.
func DraftRequest(ctx context.Context, c *cli.Connection, role statement.RoleName, where RoleScope,
	flags RequestFlags) (statement.Request, error) {
	if err := CheckNotAnAccount(ctx, c, role, where); err != nil {
		return statement.Request{}, err
	}
	if err := SignInToBeEligible(ctx, c, role, flags); err != nil {
		return statement.Request{}, err
	}
	if err := CheckEligible(c, role); err != nil {
		return statement.Request{}, err
	}
	if c.Policy().Roles[role].Admin != "" {
		return draftAdminRequest(ctx, c, role, where, flags)
	}

	enrolled, err := c.FindHosts(ctx, where.filter(c.Policy().Roles[role]))
	if err != nil {
		return statement.Request{}, err
	}
	if flags.Prompts && where.isEmpty() && len(enrolled.Hosts) > 1 {
		typed, err := askFor(ctx, c, "Enter a host for %s (%s)", role, requestview.SomeHosts(enrolled))
		if err == nil {
			_, where, err = ParseScope(string(role) + "@" + typed)
		}
		if err != nil {
			return statement.Request{}, err
		}
		return DraftRequest(ctx, c, role, where, flags)
	}
	if err := CheckHostNames(ctx, c, where, enrolled.Hosts); err != nil {
		return statement.Request{}, err
	}

	body, err := NewRequest(c, flags, role, nil)
	if err != nil {
		return statement.Request{}, err
	}
	if c.Policy().Roles[role].ByLabel && len(where.Labels) > 0 {
		body.Labels = where.Labels
	} else if body.Hosts, err = where.Expand(role, c.Policy().Roles[role], enrolled); err != nil {
		return statement.Request{}, err
	}
	warnOfUnmatchedLabels(c, body, enrolled)
	return FinishDraft(ctx, c, body, enrolled.Hosts, flags)
}

// FinishDraft prompts for a missing reason or ticket if flags allow that, and checks the draft against the role's
// limits.
func FinishDraft(ctx context.Context, c *cli.Connection, body statement.Request, hosts map[statement.HostName]client.Host,
	flags RequestFlags) (_ statement.Request, err error) {
	if flags.Prompts {
		if body, err = promptForDetails(ctx, c, body); err != nil {
			return body, err
		}
	}
	return body, CheckLimits(c, body, hosts)
}

// NewRequest builds an unsigned request from the flags. submitRequest adds the grant's key later.
func NewRequest(c *cli.Connection, flags RequestFlags, role statement.RoleName,
	hosts []statement.HostName) (statement.Request, error) {
	body, err := c.NewRequest(role, hosts...)
	if err != nil {
		return body, err
	}
	body.Reason = flags.Reason
	body.Ticket = flags.Ticket
	if flags.Duration != "" {
		if body.Duration, err = cli.ParseDuration(flags.Duration); err != nil {
			return body, err
		}
	}
	body.At, err = c.ParseTime(flags.At, cli.Start)
	return body, err
}

// SubmitOrResume submits a request. If the user already has an identical pending request, it waits for that one
// instead. If one was decided after its wait had timed out, it reports that decision.
func SubmitOrResume(ctx context.Context, c *cli.Connection, body statement.Request, flags RequestFlags) error {
	if same, _ := FindPending(ctx, c, body); same != nil {
		return resume(ctx, c, *same, flags)
	}
	if !flags.CleansUp && flags.filed == nil {
		if same := FindTimedOut(ctx, c, func(r client.Request) bool { return requestsTheSame(r.Request, body) }); same != nil {
			return resume(ctx, c, *same, flags)
		}
	}

	if err := checkBudget(ctx, c, body); err != nil {
		return err
	}
	body, err := SignInToRequest(ctx, c, body)
	if err != nil {
		return err
	}
	WarnOfEligibilityEnd(c, body.Role)

	err = submitRequest(ctx, c, body, flags)
	if broker.KindOf(err) != broker.Conflict {
		return err
	}
	// The same request may have been submitted from another terminal in the meantime.
	if same, _ := FindPending(ctx, c, body); same != nil {
		return resume(ctx, c, *same, flags)
	}
	return err
}

// SignAndSubmit adds MFA and a new key for the grant to a request, and submits it.
func SignAndSubmit(ctx context.Context, c *cli.Connection, body statement.Request,
	flags RequestFlags) (r client.Request, private crypto.Signer, err error) {
	if body.Code, err = totpcode.ForRequest(ctx, c, flags.code, body); err != nil {
		return r, nil, err
	}

	if body.Admin == "" {
		var key statement.Key
		if private, key, err = c.NewGrantKey(); err != nil {
			return r, nil, err
		}
		body.Keys = []statement.Key{key}
	}

	filing := ctx
	// If the caller will cancel the request after an error, do not let ctx interrupt the submission. An interrupted
	// submission could still reach the brokers after the caller's cleanup, and the request would stay open.
	if flags.CleansUp && ctx.Err() == nil {
		filing = context.WithoutCancel(ctx)
	}
	r, err = c.Request(filing, body)
	return r, private, err
}

func submitRequest(ctx context.Context, c *cli.Connection, body statement.Request, flags RequestFlags) error {
	timeout, err := flags.LongestWait(body.Expires.Sub(body.Created))
	if err != nil {
		return err
	}
	r, private, err := SignAndSubmit(ctx, c, body, flags)
	if err != nil {
		return err
	}
	// For a scheduled request, ask the brokers when it expires, so that the JSON output is right. That can be earlier
	// than the expiry time that we signed, because the request also expires when the requested period of access is
	// over.
	if r.At != 0 && c.JSON() {
		if filed, err := c.Find(ctx, string(r.ID())); err == nil {
			r.Expires = filed.Expires
		}
	}

	if err := printRequest(c, r); err != nil {
		return err
	}
	printOwnAccountNotes(c, r)
	hostview.PrintUnready(ctx, c, r.ID())
	// Warn if the user already has a grant for this role. Skip the warning in a CI job, which sets flags.CleansUp. Jobs
	// share one identity, so the existing grant would belong to another job.
	if r.Extends == "" && r.Admin == "" && !flags.CleansUp {
		warnOfRunningGrant(ctx, c, r)
	}
	return awaitGrant(ctx, c, r, private, flags, timeout)
}

// LongestWait returns how long to wait for a decision: the value of --timeout, but no longer than most.
func (f RequestFlags) LongestWait(most statement.Seconds) (time.Duration, error) {
	if f.Timeout == "" {
		return most.Std(), nil
	}
	d, err := cli.ParseDuration(f.Timeout)
	return min(d, most).Std(), err
}

// remainingWait is LongestWait for a request that was made earlier. No timeout may hide a decision that is already there.
func (f RequestFlags) remainingWait(c *cli.Connection, r client.Request) (time.Duration, error) {
	if r.State(c.Clock()) != api.Pending {
		return time.Minute, nil
	}
	return f.LongestWait(r.Expires.Sub(c.Clock()))
}

// FindPending returns the user's identical pending request, if any. A different start, duration or reason makes it a
// new request, because approvers have to see that.
func FindPending(ctx context.Context, c *cli.Connection, body statement.Request) (*client.Request, error) {
	return grants.FindPending(ctx, c, func(r client.Request) bool { return requestsTheSame(r.Request, body) })
}

func requestsTheSame(a, b statement.Request) bool {
	return a.Role == b.Role && slices.Equal(a.Hosts, b.Hosts) && maps.Equal(a.Labels, b.Labels) && a.At == b.At &&
		a.Duration == b.Duration && a.Reason == b.Reason && a.Ticket == b.Ticket && a.Extends == b.Extends && a.Command == b.Command
}

// resume waits for a request that was made earlier, or reports its outcome.
func resume(ctx context.Context, c *cli.Connection, r client.Request, flags RequestFlags) error {
	outcome := "is still pending"
	if r.State(c.Clock()) != api.Pending {
		outcome = "has been decided"
		flags.NoWait = false
		r.Needs = nil
	}
	c.Term.Info("you made the same request %s ago, for %s; it %s",
		cli.RoughDuration(c.Clock().Sub(r.Created)), r.Duration.Text(), outcome)
	timeout, err := flags.remainingWait(c, r)
	if err != nil {
		return err
	}
	if err := printRequest(c, r); err != nil {
		return err
	}

	private, err := c.Grants.SavedKey(r.Dossier.Stem())
	if err != nil {
		return err
	}
	return awaitGrant(ctx, c, r, private, flags, timeout)
}

// printRequest prints the id first, then who may approve.
func printRequest(c *cli.Connection, r client.Request) error {
	if c.JSON() {
		if err := c.Term.JSON(newRequestJSON(r, c.Clock())); err != nil {
			return err
		}
	} else if !c.Term.Short() || !c.Term.ShortResults() || c.Quiet {
		c.Term.Result("%s", r.ID())
	}

	if c.Term.Short() {
		line := fmt.Sprintf("%s: requested %s for %s", cli.ShortID(r.ID()), shortSubject(r.Request), r.Duration.Text())
		if len(r.Needs) > 0 {
			line += "; waiting for " + requestview.NeedsText(r.Needs)
		}
		c.Term.Info("%s", line)
	}
	c.Term.Detail("%s on %s for %s", r.Role, cli.Scope(r.Hosts, r.Labels), r.Duration.Text())

	if recorded := policyfile.Recorded(r.Under.Roles[r.Role].Record); recorded != "" {
		c.Term.Info("%s", recorded)
	}
	if r.At > c.Clock() {
		c.Term.Info("starts at %s, if it is still allowed then", c.Time(r.At))
		if len(r.Needs) > 0 && r.Expires < r.At {
			c.Term.Info("it expires unless it is approved by %s", c.Time(r.Expires))
		}
	}

	// "match" is the command that ssh itself runs. Someone who only uses plain ssh may not know any pim-ssh command, so
	// always tell them what their approver must run.
	isPlainSSH := c.Command == "match"
	if len(r.Needs) > 0 && (isPlainSSH || !c.Term.Short()) {
		c.Term.Info("to approve it, an approver runs:\n  pim-ssh approve %s", cli.ShortID(r.ID()))
	}
	if len(r.Needs) > 0 && !c.Term.Short() {
		PrintMissingApprovals(c, r)
	}
	return nil
}

// awaitGrant waits until the request is granted, and then fetches the certificate and stores it for ssh. It does not
// wait if flags.NoWait or flags.filed is set. The private argument is the key to be certified, or nil if this machine
// does not have the request's key.
func awaitGrant(ctx context.Context, c *cli.Connection, r client.Request, private crypto.Signer, flags RequestFlags,
	timeout time.Duration) error {
	if flags.filed != nil {
		flags.filed(r)
		return saveKey(c, r, private)
	}

	// Warn if so many approvers are blocked that the request cannot be approved. That takes an extra query to the
	// brokers, so do it only for a user at a terminal, and not for scripts.
	if len(r.Needs) > 0 && term.IsTerminal(c.Stderr) {
		if shown, err := c.Find(ctx, string(r.ID())); err == nil && shown.View.ApproversBlocked {
			c.Term.Warn("warning: too many approvers are blocked to approve this%s; ask a steward (%s)", cli.Unverified,
				cli.List(c.Policy().Stewards.People))
		}
	}
	if flags.NoWait {
		c.Term.Info("to check on it, run: pim-ssh status %s", cli.ShortID(r.ID()))
		return saveKey(c, r, private)
	}
	if flags.offersEmergency && len(r.Needs) > 0 {
		c.Term.Info("if nobody answers, press Ctrl-C and run ssh again to choose the emergency role")
	}

	granted, err := AwaitDecision(ctx, c, r, timeout)
	if err != nil {
		// If the request was denied, was withdrawn or has expired, suggest the command that requests the access again.
		switch broker.KindOf(err) {
		case broker.Denied, broker.Conflict, broker.Expired:
			err = cli.WithHint(err, RequestCommandLine(r))
			ForgetTimeout(c, string(r.ID()))
		}
		if flags.CleansUp {
			return err
		}
		if errors.As(err, new(*cli.TimedOut)) {
			RememberTimeout(c, r)
		}
		return errors.Join(err, saveKeyIfOpen(c, err, r, private))
	}

	ForgetTimeout(c, string(r.ID()))
	if granted.Admin != "" {
		return printAdminGrant(c, granted)
	}

	var where string
	if private == nil {
		_, where, err = grants.CollectCertificate(ctx, c, granted)
	} else {
		_, where, err = grants.CollectCertificateFor(ctx, c, granted, private)
	}
	if err != nil {
		return errors.Join(err, saveKey(c, r, private))
	}
	return printGrant(c, granted, where)
}

// AwaitDecision waits until a request is granted, and prints approvals as they arrive.
func AwaitDecision(ctx context.Context, c *cli.Connection, r client.Request, timeout time.Duration) (client.Request, error) {
	waiting, cancel := context.WithTimeoutCause(ctx, timeout, &cli.TimedOut{Request: r.ID()})
	defer cancel()
	printed := 0
	r, err := c.Wait(waiting, r, func(r client.Request) { printed = printApprovals(c, r, printed) })
	if r.State(c.Clock()) == api.Denied {
		err = cli.WithCode("request-denied", err)
	}
	return r, err
}

// saveKeyIfOpen is called when waiting for a decision has failed with the error in reason. After a timeout, Ctrl-C or a
// broker outage, the request can still be granted. In those cases it saves the request's private key, so that a later
// command can fetch the certificate, and tells the user how to continue.
func saveKeyIfOpen(c *cli.Connection, reason error, r client.Request, private crypto.Signer) error {
	var late *cli.TimedOut
	if !errors.As(reason, &late) && !errors.Is(reason, cli.ErrInterrupted) &&
		broker.KindOf(reason) != broker.Unavailable {
		return nil
	}
	// Stdout is nil when ssh runs this program. Skip the warning then, because ssh exits on Ctrl-C and the text would
	// land after the shell's next prompt.
	if c.Stdout != nil {
		warnStillOpen(c, r)
	}
	return saveKey(c, r, private)
}

func warnStillOpen(c *cli.Connection, r client.Request) {
	c.Term.Warn("%s is still open; see pim-ssh status, or run: pim-ssh cancel %[1]s", cli.ShortID(r.ID()))
}

func saveKey(c *cli.Connection, r client.Request, private crypto.Signer) error {
	if private == nil {
		return nil
	}
	return c.Grants.SaveKey(r.Dossier.Stem(), private)
}

// printApprovals prints the decisions that have not been printed yet, and returns how many have been printed in total.
func printApprovals(c *cli.Connection, r client.Request, printed int) int {
	for _, d := range r.Decisions[min(printed, len(r.Decisions)):] {
		if d.Unverified != nil {
			c.Term.Warn("a decision in the name of %s cannot be verified: %s", d.Person, d.Unverified)
			continue
		}
		if len(r.Needs) > 0 || !c.Term.Short() {
			c.Term.Info("%s approved", d.Person)
			PrintMissingApprovals(c, r)
		}
	}
	return len(r.Decisions)
}

// PrintMissingApprovals prints which approvals the request still needs. It also lists the fallback approvers, who may approve
// once the request has waited for some time.
func PrintMissingApprovals(c *cli.Connection, r client.Request) {
	if len(r.Needs) > 0 {
		c.Term.Info("waiting for %s …", requestview.NeedsText(r.Needs))
	}
	for _, more := range requestview.FallbackText(c, r) {
		c.Term.Info("  from %s", more)
	}
}

// printGrant tells the user when their new grant ends, and prints the ssh commands that it allows.
func printGrant(c *cli.Connection, r client.Request, where string) error {
	if c.Term.Short() {
		// Use the grant's hosts, because approvers may have allowed fewer than were requested.
		scope := summary.Some(summary.Where(r.Grant.Hosts, r.Grant.Labels), ",")
		c.Term.Info("granted %s on %s until %s", cli.ShortID(r.Grant.ID), scope, grantEnd(c, r))
	}
	c.Term.Detail("granted %s until %s; certificate in: %s", r.Grant.ID, grantEnd(c, r), where)
	printGrantTerms(c, r)
	granted := c.Grants.HostsOf(*r.Grant) // Read the grant's hosts from disk. They were saved when the certificate was fetched.
	if len(r.Grant.Hosts) == 0 {
		c.Term.Info("the grant covers %s with %s now, and any that enrol later", text.Count(len(granted), "host"),
			cli.Scope(nil, r.Labels))
	}

	if c.JSON() {
		return c.Term.JSON(newGrantJSON(r, c.Clock()))
	}

	logins := openssh.LoginCommands(c.Env, *r.Grant, granted)
	if c.Term.ShortResults() {
		logins = logins[:min(len(logins), 1)]
	}
	for _, line := range logins {
		// Write raw bytes, because Term.Result would double the backslash in an account such as CORP\alice.
		c.Term.Bytes([]byte(line + "\n"))
	}

	switch {
	case openssh.IsSetUp(c.Env):
	case where == keys.InAgent:
		c.Term.Info("if ssh cannot find the host or the certificate, run once: pim-ssh login --setup")
	default:
		c.Term.Warn("no ssh-agent has the key; so that ssh finds it, run once: pim-ssh login --setup")
	}
	c.Term.Detail("for more time: %s", requestview.ExtendCommandLine(r))
	return nil
}

// grantEnd formats a grant's end time. It includes the time left only if the grant has started.
func grantEnd(c *cli.Connection, r client.Request) string {
	if r.Grant.From > c.Clock() {
		return c.Instant(r.Grant.Until)
	}
	return c.Until(r.Grant.Until)
}

// printGrantTerms says what is unusual about a new grant.
func printGrantTerms(c *cli.Connection, r client.Request) {
	if s := r.CutShortBy(); s != nil {
		c.Term.Warn("the grant was shortened to %s, because the SSO session of %s expires then", cli.RoughDuration(r.Grant.Until.Sub(r.Grant.From)),
			s.Person)
	}
	if r.Grant.From > c.Clock() {
		c.Term.Detail("it starts at %s, if it is still allowed then", c.Time(r.Grant.From))
	}
	if r.Grant.RaisesAlarm(r.Under) {
		c.Term.Warn("granted without approval; this raises an alert")
	}
	if r.Under.Roles[r.Role].Emergency {
		c.Term.Detail("another user must review it afterwards with: pim-ssh access review %s --why …", cli.ShortID(r.GrantID()))
	}
}

// RequestCommandLine returns the command that requests the same access again.
func RequestCommandLine(r client.Request) string {
	if r.IsCommand() {
		return rolehint.Run(r.Command.Account, r.Hosts[0], r.Role)
	}
	return fmt.Sprintf("pim-ssh request %s --for %s --why …", cli.RoleAndScope(r.Role, r.Hosts, r.Labels), r.Duration.Text())
}
