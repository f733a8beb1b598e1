// Package eligibility implements pim-ssh access eligibility, in which reviewers periodically decide which users stay
// eligible for a role.
//
// Package userview verifies the signatures on the reviewers' decisions. The rest of the list, such as when a user last
// used the role, comes from the brokers and is unverified. Brokers refuse the role to a removed user at once. For hosts
// to refuse it too, a steward changes the policy with pim-ssh policy prune, or the user is removed from their SSO group
// in the directory.
package eligibility

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
	"pim-ssh/cmd/pim-ssh/userview"
)

// Command is pim-ssh access eligibility.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "eligibility", Short: "review who should stay eligible for a role",
		Long: "Run a periodic access review: decide which users should stay eligible for a role. Brokers\n" +
			"refuse the role to a removed user, unless it is an emergency role or an admin role.",
		Example: `  pim-ssh access eligibility list db-admin
  pim-ssh access eligibility keep db-admin alice --why "still on the database team"`}
	cmd.AddCommand(&cobra.Command{
		Use:   "list [ROLE]",
		Short: "list who is eligible, their usage, and the state of their review",
		Example: `  pim-ssh access eligibility list
  pim-ssh access eligibility list db-admin`,
		ValidArgsFunction: cli.CompleteFirst(env, cli.Roles),
		Args:              cli.AtMostOneArg("ROLE", "pim-ssh access eligibility list"),
		RunE:              env.Connected(list),
	},
		answerCommand(env, alert.Keep, "keep ROLE USER…", "confirm that users should stay eligible for a role",
			`keep db-admin alice erin --why "still on the database team"`),
		answerCommand(env, alert.Remove, "remove ROLE USER…", "take a role away from users",
			`remove db-admin erin --why "moved to another team"`),
		answerCommand(env, alert.Open, "accept ROLE", "accept the recommendation for every user who is not yet reviewed",
			`accept db-admin --why "quarterly access review"`))
	return cli.Group(cmd)
}

func list(ctx context.Context, c *cli.Connection, roles []string) error {
	if len(roles) == 0 {
		roles = slices.DeleteFunc(cli.RoleNames(c.Policy()), func(role string) bool {
			return !c.Oversees() && !c.Policy().ReviewsEligibility(c.Person(), statement.RoleName(role))
		})
	}

	var all []alert.Eligibility
	incomplete := false
	for _, role := range roles {
		some, err := userview.ReadEligibility(ctx, c, statement.RoleName(role))
		if err != nil {
			return err
		}
		all = append(all, some...)
		incomplete = warnOfUnreviewed(c, statement.RoleName(role)) || incomplete
	}

	if c.JSON() {
		return c.Term.JSONLines(all)
	}
	if len(all) == 0 {
		if !incomplete {
			c.Term.Info("there is no eligibility for you to review")
		}
		return nil
	}

	var rows [][]term.Cell
	for _, e := range all {
		rows = append(rows, append(term.Cells(string(e.Role), string(e.Person), date(e.Since, "-"), fmt.Sprint(e.Grants),
			date(e.LastUsed, "never"), cmp.Or(string(e.Recommended), "-")), outcomeCell(c, e)))
	}
	c.Term.PrintTable(term.Table{Rows: rows, Whole: true,
		Header: []string{"ROLE", "PERSON", "SINCE", "GRANTS", "LAST USED", "RECOMMENDED", "REVIEW"}})
	if slices.ContainsFunc(all, func(e alert.Eligibility) bool { return e.Outcome == alert.Open }) {
		c.Term.Info("reviewers can run: pim-ssh access eligibility keep ROLE USER… --why TEXT; likewise remove, or accept ROLE")
	}
	return nil
}

// warnOfUnreviewed warns that the review does not cover a role's SSO groups and workload identities. It reports whether
// the role has any.
func warnOfUnreviewed(c *cli.Connection, role statement.RoleName) bool {
	rest := summary.NotReviewed(c.Policy(), role, c.Clock())
	if len(policy.DirectoryGroups(summary.EligibleByProvider(c.Policy(), role, c.Clock()))) > 0 {
		rest += "; group members who never used the role are not listed, and must be reviewed in the directory"
	}
	if rest != "" {
		c.Term.Warn("%s: %s", role, rest)
	}
	return rest != ""
}

func date(at statement.Time, unset string) string {
	if at == 0 {
		return unset
	}
	return at.Std().Format(time.DateOnly)
}

func outcomeCell(c *cli.Connection, e alert.Eligibility) term.Cell {
	tones := map[alert.Outcome]term.Tone{alert.Open: term.Waiting, alert.Keep: term.Good, alert.Remove: term.Danger}
	cell := term.Cell{Text: userview.ReviewOutcomeText(e), Tone: tones[e.Outcome]}
	if e.Outcome == alert.Open {
		cell.OnTerminal = "open until " + c.Instant(e.Due)
	}
	return cell
}

// answerCommand builds one of the subcommands with which a reviewer decides who stays eligible for a role. "keep" and
// "remove" sign that decision for the named users. "accept" signs the recommended decision for every user who has not
// been reviewed yet. To build "accept", pass alert.Open as the answer.
func answerCommand(env *cli.Env, answer alert.Outcome, use, short, example string) *cobra.Command {
	var why string
	cmd := &cobra.Command{Use: use, Short: short, Example: "  pim-ssh access eligibility " + example,
		Args: cli.SomeArgs("ROLE", "pim-ssh access eligibility list")}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 && answer != alert.Open {
			return cli.Complete(env, cli.Users)(cmd, args, typed)
		}
		return cli.CompleteFirst(env, cli.Roles)(cmd, args, typed)
	}
	cli.RequireWhy(cmd, env, &why)

	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if (answer == alert.Open) != (len(args) == 1) {
			return cli.Usage("pim-ssh access eligibility "+use, "keep and remove require a role and at least one user; "+
				"accept takes only a role")
		}

		ctx := cmd.Context()
		c, err := env.Connect(ctx)
		if err != nil {
			return err
		}
		role := statement.RoleName(args[0])
		var named []statement.Person
		for _, name := range args[1:] {
			named = append(named, c.UserNamed(name))
		}
		all, err := userview.ReadEligibility(ctx, c, role)
		if err != nil {
			return err
		}

		people := map[alert.Outcome][]statement.Person{}
		for _, e := range all {
			if e.Recommended != "" && slices.Contains(named, e.Person) {
				people[answer] = append(people[answer], e.Person)
			} else if answer == alert.Open && e.Due != 0 && e.By == "" && !c.Policy().MayBeSameUser(e.Person, c.Person()) {
				people[e.Recommended] = append(people[e.Recommended], e.Person)
			}
		}

		for _, name := range named {
			if !slices.Contains(people[answer], name) {
				return notReviewable(c, role, name)
			}
		}
		if answer == alert.Open {
			warnOfUnreviewed(c, role)
		}
		if err := attest(ctx, c, role, people, why); err != nil {
			return err
		}
		explainRemovals(c, role, people[alert.Remove])
		return nil
	}
	return cmd
}

// notReviewable returns the error for trying to keep or remove a user who is not part of the role's review.
func notReviewable(c *cli.Connection, role statement.RoleName, user statement.Person) error {
	groups := summary.EligibleGroups(c.Policy(), role, user, c.Clock())
	if len(groups) > 0 && !slices.Contains(c.Policy().EligiblePeople(role, c.Clock()), user) {
		return cli.Missing("review their membership in the directory",
			"%s is not in the review, and can only get %s through an SSO group: %s", user, role, cli.List(groups))
	}
	return cli.Missing("pim-ssh access eligibility list "+string(role), "%s is not eligible for %s%s", user, role,
		c.DidYouMeanUser(string(user)))
}

func attest(ctx context.Context, c *cli.Connection, role statement.RoleName,
	people map[alert.Outcome][]statement.Person, why string) error {
	for _, answer := range []alert.Outcome{alert.Keep, alert.Remove} {
		for some := range slices.Chunk(slices.Sorted(slices.Values(people[answer])), statement.MaxListed) {
			head, err := c.Head(statement.KindAttestation, client.FilingLife)
			if err != nil {
				return err
			}
			body := statement.Attestation{Head: head, Role: role, People: some, Keep: answer == alert.Keep, Reason: why}
			if _, err := c.Submit(ctx, body); err != nil {
				return err
			}
			c.Term.Info("signed for %s: %s %s", role, answer, cli.List(some))
		}
	}

	switch {
	case c.JSON():
		return c.Term.JSON(people)
	case len(people) == 0:
		c.Term.Info("no users are waiting for your review")
	}
	return nil
}

// explainRemovals says what a removal has done, and what is left to do in the policy and the directory.
func explainRemovals(c *cli.Connection, name statement.RoleName, removed []statement.Person) {
	switch role := c.Policy().Roles[name]; {
	case len(removed) == 0:
	case role.Emergency || role.Admin != "":
		c.Term.Warn("brokers still grant %s to %s, because it is an emergency role or an admin role", name, cli.List(removed))
	default:
		c.Term.Info("brokers with rules version %d or later now refuse %s to %s", feature.BindingReviews, name, cli.List(removed))
	}
	for _, user := range removed {
		if groups := summary.EligibleGroups(c.Policy(), name, user, c.Clock()); len(groups) > 0 {
			c.Term.Warn("if %s is in %s, also remove them there in the directory", user, cli.List(groups))
		}
	}
	if slices.ContainsFunc(removed, func(user statement.Person) bool { return c.Policy().Eligible(user, name) }) {
		c.Term.Info("to remove them from the policy, ask a steward to run: pim-ssh policy prune")
	}
}
