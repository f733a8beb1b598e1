package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// subjectCommand is pim-ssh subject.
func subjectCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "subject", Short: "block the sign-ins of a person or a machine, at once"}
	cmd.AddCommand(subjectChangeCommand(env, false, &cobra.Command{
		Use:   "block PERSON|MACHINE",
		Short: "make brokers refuse somebody's sign-ins, and end what rests on them",
		Long: "Ends the requests and grants that rest on such a sign-in, and takes its approvals from pending requests.\n" +
			"The block is of the subject, the provider's id of the person, so a new name does not evade it.\n" +
			"For somebody who has never asked or approved, give that id with --subject. For operators and stewards.",
		Example: "  pim-ssh subject block zoe@corp --why \"left on 31 March\"\n" +
			"  pim-ssh subject block deploy --why \"INC-52 runner compromised\"",
	}), subjectChangeCommand(env, true, &cobra.Command{
		Use:   "unblock PERSON|MACHINE",
		Short: "for stewards: lift such a block",
	}), &cobra.Command{
		Use:   "list",
		Short: "list the blocked subjects and machines",
		Args:  cli.NoArgs("pim-ssh subject list"),
		RunE:  func(cmd *cobra.Command, _ []string) error { return listSubjects(cmd.Context(), env) },
	})
	return cli.Group(cmd)
}

func subjectChangeCommand(env *cli.Env, lift bool, cmd *cobra.Command) *cobra.Command {
	typed := statement.SubjectBlock{Lift: lift}
	cmd.Args = cli.OneArg("PERSON or MACHINE", "pim-ssh subject block zoe@corp --why \"…\"")
	cmd.Flags().StringVar(&typed.Why, "why", "", "the reason, in a `TEXT` that stays in the record")
	cmd.Flags().StringVar(&typed.Subject, "subject", "", "the provider's `ID` of the person, as the issuer's subject claim has it")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if typed.Of, err = statement.ParseAnyPerson(strings.ToLower(args[0])); err != nil {
			return cli.Usage("name a person such as zoe@corp, or a machine", "%v", err)
		}
		switch {
		case typed.Why == "":
			return cli.Usage(cmd.CommandPath()+" "+string(typed.Of)+" --why \"…\"", "say why: it stays in the record")
		case typed.Subject == "" && cmd.Flags().Changed("subject"):
			return cli.Usage("give the id, or leave out --subject", "--subject is empty")
		}
		return changeSubjects(cmd.Context(), env, typed)
	}
	return cmd
}

// subjectChangedJSON is what `subject block` and `subject unblock` print with -o json, one a line.
type subjectChangedJSON struct {
	Of      statement.Person     `json:"of"`
	Issuer  statement.IssuerName `json:"issuer,omitzero"`
	Subject string               `json:"subject,omitzero"`
	Index   uint64               `json:"index"`
}

func changeSubjects(ctx context.Context, env *cli.Env, typed statement.SubjectBlock) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	find := subjectsToBlock
	if typed.Lift {
		find = subjectsToUnblock
	}
	found, err := find(ctx, c, typed.Of, typed.Subject)
	if err != nil {
		return err
	}
	open, _ := liveGrants(ctx, c) // only to say what ends
	for _, one := range found {
		body := typed
		body.Issuer, body.Subject = one.Issuer, one.Subject
		if err := fileSubjectBlock(ctx, c, body); err != nil {
			return err
		}
	}
	switch {
	case env.JSON():
	case typed.Lift:
		c.Term.Info("unblocked %s; what the block ended stays ended", typed.Of)
	default:
		printEnded(ctx, c, open, typed.Of, false)
		whose := string(typed.Of)
		if typed.Subject != "" {
			whose = fmt.Sprintf("subject %q", typed.Subject)
		}
		c.Term.Info("brokers refuse the sign-ins of %s now; no grant or request that rests on one is open any more", whose)
		if _, listed := c.Policy().People[typed.Of]; listed {
			c.Term.Warn("the listed keys of %s still work; to block them: pim-ssh key block %[1]s", typed.Of)
		}
	}
	return nil
}

func fileSubjectBlock(ctx context.Context, c *cli.Connection, body statement.SubjectBlock) (err error) {
	if body.Head, err = c.Head(statement.KindSubjectBlock, client.FilingLife); err != nil {
		return err
	}
	answer, err := c.Submit(ctx, body)
	if err != nil {
		return err
	}
	if c.JSON() {
		return c.Term.JSON(subjectChangedJSON{body.Of, body.Issuer, body.Subject, answer.Index})
	}
	c.Term.Result("%s", summary.SubjectText(body.Of, body.Issuer, body.Subject))
	return nil
}

// subjectsToBlock returns what a name and the optional subject mean. A whole machine has neither issuer nor subject.
func subjectsToBlock(ctx context.Context, c *cli.Connection, of statement.Person, subject string) ([]api.SeenSubject, error) {
	doc := c.Policy()
	machine, isMachine := doc.Machines[of]
	issuer := statement.IssuerName(of[strings.LastIndexByte(string(of), '@')+1:])
	_, isIssuer := doc.Issuers[issuer]
	switch {
	case isMachine && subject == "":
		return []api.SeenSubject{{}}, nil
	case isMachine:
		c.Term.Warn("this blocks only the jobs of %s whose sub is exactly %q; for all of them, leave out --subject", of, subject)
		return []api.SeenSubject{{Issuer: machine.Issuer, Subject: subject}}, nil
	case !of.FromDirectory():
		return listedSubjects(c, of, subject)
	case !isIssuer:
		return nil, cli.Missing("write the name and the issuer, such as zoe@corp: pim-ssh policy show",
			"the policy has no issuer %s", issuer)
	}
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	seen, err := brokers.SubjectsOf(ctx, of)
	if subject != "" { // a name may have passed to somebody new, and nothing may hold up a block
		warnOfUnseenSubject(c, of, subject, seen, err)
		return []api.SeenSubject{{Issuer: issuer, Subject: subject}}, nil
	}
	if err == nil && len(seen) == 0 {
		err = cli.Missing(fmt.Sprintf("look up the claim %s of the person at %s, then: pim-ssh subject block %s --subject ID --why \"…\"",
			doc.Issuers[issuer].Subject, issuer, of), "brokers hold no statement of %s, so they do not know the subject", of)
	}
	if err != nil {
		return nil, err
	}
	return seen, checkOneSubject(of, seen)
}

// warnOfUnseenSubject tells whoever may have mistyped a subject that the person would then go on.
func warnOfUnseenSubject(c *cli.Connection, of statement.Person, subject string, seen []api.SeenSubject, unread error) {
	switch {
	case unread != nil:
		c.Term.Warn("cannot compare subject %q with the record: %s", subject, unread)
	case len(seen) == 0:
		c.Term.Warn("brokers hold no statement of %s, so nothing confirms subject %q: if it is mistyped, %[1]s is not blocked",
			of, subject)
	case !slices.ContainsFunc(seen, func(s api.SeenSubject) bool { return s.Subject == subject }):
		c.Term.Warn("%s was never seen with subject %q, but with %q, which this does NOT block; for that one: "+
			"pim-ssh subject block %[1]s --why \"…\"", of, subject, seen[0].Subject)
	}
}

// listedSubjects returns who a listed person is at the issuers.
func listedSubjects(c *cli.Connection, of statement.Person, only string) (found []api.SeenSubject, _ error) {
	entry, listed := c.Policy().People[of]
	if !listed {
		return nil, cli.Missing("for somebody from a directory, add the issuer, such as "+string(of)+"@corp",
			"the policy has no person or machine %s", of)
	}
	for _, issuer := range slices.Sorted(maps.Keys(entry.Subjects)) {
		if subject := entry.Subjects[issuer]; subject != "" && (only == "" || only == subject) {
			found = append(found, api.SeenSubject{Issuer: issuer, Subject: subject})
		}
	}
	if len(found) == 0 {
		return nil, cli.Missing("pim-ssh key block "+string(of), "the policy names no such subject for %s", of)
	}
	return found, nil
}

func subjectsToUnblock(ctx context.Context, c *cli.Connection, of statement.Person, only string) ([]api.SeenSubject, error) {
	blocked, err := blockedSubjects(ctx, c)
	if err != nil {
		return nil, err
	}
	var found []api.SeenSubject
	for _, b := range blocked {
		if b.Of == of && (only == "" || only == b.Subject) {
			found = append(found, api.SeenSubject{Issuer: b.Issuer, Subject: b.Subject, At: b.At})
		}
	}
	if len(found) == 0 {
		return nil, cli.Missing("pim-ssh subject list", "%s is not blocked", of)
	}
	if !of.FromDirectory() {
		return found, nil
	}
	return found, checkOneSubject(of, found)
}

// checkOneSubject refuses a name that the provider has given to several people.
func checkOneSubject(of statement.Person, found []api.SeenSubject) error {
	if len(found) == 1 {
		return nil
	}
	var each []string
	for _, one := range found {
		each = append(each, fmt.Sprintf("%q (%s)", one.Subject, one.At))
	}
	return cli.Usage("say which one with --subject ID", "several subjects have had the name %s: %s", of, summary.Some(each, ", "))
}

func blockedSubjects(ctx context.Context, c *cli.Connection) ([]api.BlockedSubject, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	return brokers.BlockedSubjects(ctx)
}

func listSubjects(ctx context.Context, env *cli.Env) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	blocked, err := blockedSubjects(ctx, c)
	if err != nil {
		return err
	}
	if len(blocked) == 0 {
		env.Term.Info("no subject is blocked")
	}
	for _, b := range blocked {
		if !env.JSON() {
			env.Term.Result("%s, by %s at %s: %s", summary.SubjectText(b.Of, b.Issuer, b.Subject), b.By, b.At, b.Why)
		} else if err := env.Term.JSON(b); err != nil {
			return err
		}
	}
	return nil
}
