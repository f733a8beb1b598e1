package requestflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/requestview/earlier"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/totpcode"
)

// DecisionInput holds the user's input for a decision, from the flags of approve and deny.
type DecisionInput struct {
	Verdict  statement.Verdict
	Reason   string
	Yes      bool
	IsUnseen bool // the user did not name the request, so keys that they typed before its card count for nothing

	// The remaining fields are used only for approvals.
	Code     string // a TOTP or recovery code
	Duration string
	Hosts    []string
	Valid    string // the --valid flag: how long this approval stays valid while the request waits for other approvers
}

// decisionJSON is what approve and deny print with -o json.
type decisionJSON struct {
	Request broker.RequestID  `json:"request"`
	Verdict statement.Verdict `json:"verdict"`
	Index   uint64            `json:"index"`
	Grant   *broker.GrantID   `json:"grant"` // null while approvals are missing
	Needs   []broker.Need     `json:"needs"` // the approvals that are missing
}

// DecideByID finds a request, and calls Decide with the confirmation prompt of pim-ssh approve and deny.
func DecideByID(ctx context.Context, c *cli.Connection, id string, flags DecisionInput) error {
	if malformed, ok := errors.AsType[*broker.Error](client.CheckID(id)); ok {
		malformed.Hint = "pim-ssh inbox"
		return malformed
	}

	if err := c.WithSignIn(ctx, c.CheckCanSign); err != nil {
		return err
	}
	if err := checkInboxSession(c); err != nil {
		c.Term.Warn("%s", err)
	}

	r, err := c.Find(ctx, id)
	if broker.KindOf(err) == broker.Missing {
		// Suggest pim-ssh inbox. The brokers' error suggests pim-ssh status, which is no help to an approver, because
		// it lists only their own requests.
		return cli.Missing(groupsHint(c, "pim-ssh inbox", allApprovers(c.Policy())), "%v", err)
	}
	if err != nil {
		return err
	}

	return Decide(ctx, c, r, flags, func(ctx context.Context, card term.Card, question string) error {
		if flags.Yes && c.Term.Short() && !r.IsCommand() {
			s := requestview.Summarise(c, r)
			c.Term.Warn("%s (%s risk)", s.Sentence, s.Risk.Level)
			return nil
		}
		if flags.IsUnseen {
			term.DropTypeahead()
		}
		return c.Agree(ctx, card, flags.Yes, question, cli.Invalid("", "not %s: nothing was signed", requestview.VerdictText(flags.Verdict)))
	})
}

// linesOnScreen is how much input fits on a small terminal, above the rest of the card.
const linesOnScreen = 10

// Decide validates a choice, asks for the user's consent, signs and submits the decision, and prints the result.
func Decide(ctx context.Context, c *cli.Connection, r client.Request, flags DecisionInput, consent cli.Consent) error {
	check := CheckMayDecide
	if flags.Verdict == statement.Deny {
		check = CheckMayDeny
		defer warnOfContinuing(c, ReadRelated(ctx, c, r.Dossier.Stem()), r.Dossier.Stem())
	}
	if err := check(c, r); err != nil {
		return err
	}

	lacksReason := flags.Verdict == statement.Approve && c.Policy().Roles[r.Role].ApproverReason && strings.TrimSpace(flags.Reason) == ""
	noReason := cli.Usage(fmt.Sprintf("pim-ssh approve %s --why \"…\"", cli.ShortID(r.ID())),
		"%s requires approvers to give a reason", r.Role)
	if lacksReason && !c.MayAsk() {
		return noReason
	}

	decision, err := newDecision(ctx, c, r, flags)
	if err != nil {
		return err
	}
	if err := signInToDecide(ctx, c, r, decision, flags.Yes); err != nil {
		return err
	}

	card := requestview.Card(ctx, c, r)
	if !flags.Yes {
		card = card.With(earlier.Short(earlierOf(ctx, c, r)))
	}
	if len(decision.Hosts) > maxHostsInPrompt {
		card = card.With([]term.Field{{Label: "only on", Join: ", ", Lines: text.Strings(decision.Hosts)}})
	}
	if strings.Count(r.Command.Input, "\n") > linesOnScreen {
		card = card.With([]term.Field{{Label: "note", Weight: term.Notable, Lines: []string{
			"read the input from line 1; if that has scrolled away, run:", "pim-ssh show " + cli.ShortID(r.ID()) + " | less"}}})
	}
	if err := consent(ctx, card, decisionQuestion(r, decision)); err != nil {
		return err
	}

	if lacksReason {
		decision.Reason, err = c.Term.Ask(ctx, "reason for your approval")
		if decision.Reason == "" {
			return cmp.Or(err, error(noReason))
		}
	}
	if flags.Verdict == statement.Approve {
		if decision.Code, err = totpcode.ForApproval(ctx, c, flags.Code, r.Role); err != nil {
			return err
		}
	}
	if flags.Valid != "" {
		valid, err := cli.ParseDuration(flags.Valid)
		if err != nil {
			return err
		}
		decision.NotAfter = c.Clock().Add(valid)
	}

	answer, err := c.Decide(ctx, r, decision)
	if err != nil {
		return explainFailedDecision(ctx, c, r, flags.Verdict, err)
	}
	return printDecision(ctx, c, r, flags.Verdict, answer)
}

// newDecision builds an unsigned decision from the user's choice. It fails if the user tries to approve a longer
// duration than was requested, or a host that was not requested.
func newDecision(ctx context.Context, c *cli.Connection, r client.Request,
	flags DecisionInput) (statement.Decision, error) {
	decision := statement.Decision{Verdict: flags.Verdict, Reason: flags.Reason}
	var err error
	if flags.Duration != "" {
		if decision.Duration, err = cli.ParseDuration(flags.Duration); err != nil {
			return decision, err
		}
		if decision.Duration > r.Duration {
			asked := r.Duration.Text()
			return decision, cli.Usage("--for "+asked, "the request is for %s; you can approve that duration or a shorter one", asked)
		}
	}

	if len(flags.Hosts) == 0 {
		return decision, nil
	}
	decision.Hosts, err = narrowHosts(ctx, c, r, r.Hosts, flags.Hosts)
	return decision, err
}

// narrowHosts returns the hosts that the user named, after checking that a request or grant covers each of them. The
// "listed" argument holds that request's or grant's hosts. If it is empty, because labels select the hosts, they are
// looked up by those labels.
func narrowHosts(ctx context.Context, c *cli.Connection, r client.Request, listed []statement.HostName,
	named []string) ([]statement.HostName, error) {
	if len(listed) > 0 {
		return chooseHosts(listed, named)
	}

	covered := requestview.HostsFilter(r, api.HostFilter{})
	var wanted policy.Selector
	for _, name := range named {
		wanted.Names = append(wanted.Names, statement.HostName(name))
	}
	found, err := c.FindHosts(ctx, covered.Within(wanted))
	if err != nil {
		return nil, err
	}

	if len(found.Hosts) < len(named) {
		covered.Limit = cli.FewHosts
		others, _ := c.FindHosts(ctx, covered) // used only for the error's hint
		maps.Copy(found.Hosts, others.Hosts)
	}
	return chooseHosts(lists.SortedKeys(found.Hosts), named)
}

// chooseHosts returns the named hosts. It fails if any of them was not requested.
func chooseHosts(requested []statement.HostName, named []string) ([]statement.HostName, error) {
	for _, name := range named {
		if slices.Contains(requested, statement.HostName(name)) {
			continue
		}
		if len(requested) == 0 {
			return nil, cli.Usage("leave out --host", "host %s is not part of the request: no host has the "+
				"requested labels yet", name)
		}
		return nil, cli.Usage("--host "+cli.List(requested), "host %s is not part of the request", name)
	}
	return lists.Keep(requested, func(host statement.HostName) bool { return slices.Contains(named, string(host)) }), nil
}

// maxHostsInPrompt is the maximum number of host names in the confirmation prompt. For more hosts, it shows a count.
const maxHostsInPrompt = 3

func decisionQuestion(r client.Request, decision statement.Decision) string {
	what := string(r.Role)
	if input := r.Command.Input; input != "" {
		what = fmt.Sprintf("this command and its %s as %s", summary.InputSize(input), r.Command.Account)
	} else if r.IsCommand() {
		what = "this command as " + string(r.Command.Account)
	}
	if decision.Verdict == statement.Deny {
		return fmt.Sprintf("deny %s to %s?", what, r.Person)
	}

	// Ask about the grant that will result, which earlier approvers may have narrowed.
	duration := r.Duration
	hosts := r.Hosts
	isByLabel := len(hosts) == 0
	for _, d := range append(slices.Clip(r.Decisions), client.Decision{Decision: decision}) {
		duration = min(duration, cmp.Or(d.Duration, duration))
		if d.Hosts != nil {
			hosts = lists.Keep(d.Hosts, func(host statement.HostName) bool { return isByLabel || slices.Contains(hosts, host) })
			isByLabel = false
		}
	}

	where := cmp.Or(cli.List(hosts), "no host")
	if len(hosts) > maxHostsInPrompt {
		where = fmt.Sprintf("%d hosts", len(hosts))
	} else if r.Admin != "" {
		where = cli.Scope(nil, nil)
	} else if isByLabel {
		where = "every current and future host with " + cli.Scope(nil, r.Labels)
	}
	return fmt.Sprintf("approve %s on %s for %s to %s?", what, where, duration.Text(), r.Person)
}

// explainFailedDecision says who decided the request while this user was reading it, if anyone did.
func explainFailedDecision(ctx context.Context, c *cli.Connection, r client.Request, verdict statement.Verdict, refusal error) error {
	if broker.KindOf(refusal) == broker.Conflict {
		again, err := c.Find(ctx, string(r.ID()))
		if err == nil && again.State(c.Clock()) != api.Pending {
			return alreadyDecided(c, again, verdict)
		}
	}
	if verdict == statement.Deny {
		return explainFailedDenial(c, r, refusal)
	}
	return refusal
}

// printDecision prints the result of a decision, and which approvals are still missing.
func printDecision(ctx context.Context, c *cli.Connection, r client.Request, verdict statement.Verdict,
	answer api.Answer) error {
	if verdict == statement.Approve && answer.Grant == nil {
		if again, err := c.Find(ctx, string(r.ID())); err == nil {
			r = again
		}
	}

	if c.JSON() {
		out := decisionJSON{Request: r.ID(), Verdict: verdict, Index: answer.Index, Grant: answer.Grant}
		if answer.Grant == nil && verdict == statement.Approve {
			out.Needs = r.Needs
		}
		return c.Term.JSON(out)
	}

	c.Term.Value(r.ID())
	switch {
	case verdict == statement.Deny:
		c.Term.Info("denied")
	case answer.Grant != nil:
		c.Term.Info("approved; %s now has grant %s", r.Person, *answer.Grant)
	default:
		c.Term.Info("approved; the request still needs more approvals")
		PrintMissingApprovals(c, r)
	}
	return nil
}
