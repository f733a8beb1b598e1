package blocklist

import (
	"context"
	"fmt"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// subjectChangedJSON is what block and unblock print for SSO identities with --json, on one line for each subject.
type subjectChangedJSON struct {
	Of      statement.Person     `json:"of"`
	Issuer  statement.IssuerName `json:"issuer,omitzero"`
	Subject string               `json:"subject,omitzero"`
	Index   uint64               `json:"index"`
}

// applyToSubjects blocks or unblocks the SSO identities that the name refers to.
func (typed Change) applyToSubjects(ctx context.Context, c *cli.Connection) error {
	of, err := statement.ParseAnyPerson(string(typed.User()))
	if err != nil {
		return cli.Usage("give a user such as zoe@corp, or a workload identity", "%v", err)
	}
	find := typed.subjectsToBlock
	if typed.Lift {
		find = subjectsToUnblock
	}
	found, err := find(ctx, c, of, typed.Subject)
	if err != nil {
		return err
	}

	open, _ := c.UnverifiedGrants(ctx) // best effort: used only to print which grants ended
	for _, one := range found {
		body := statement.SubjectBlock{Of: of, Issuer: one.Issuer, Subject: one.Subject, Lift: typed.Lift, Why: typed.Why}
		if err := submitSubject(ctx, c, body); err != nil {
			return err
		}
	}

	if !typed.both {
		printEnded(ctx, c, open, of, typed.Lift)
	}
	switch {
	case c.JSON():
	case typed.Lift:
		c.Term.Info("unblocked %s; requests and grants that the block ended are not restored", of)
		if _, isMachine := c.Policy().Machines[of]; !isMachine {
			c.Term.Info("next, %s runs: pim-ssh login --fresh", of)
		}
	default:
		whose := string(of)
		if typed.Subject != "" {
			whose = fmt.Sprintf("subject %q", typed.Subject)
		}
		c.Term.Info("blocked the SSO sessions of %s, and ended every request and grant that depends on them", whose)
	}

	if typed.Lift {
		warnOfRevivedSessions(ctx, c, of, found)
		return nil
	}
	return checkIsUsersSubject(ctx, c, of, typed.Subject)
}

func sendSubjectBlock(ctx context.Context, c *cli.Connection, body statement.SubjectBlock) (_ api.Answer, err error) {
	if body.Head, err = c.Head(statement.KindSubjectBlock, client.FilingLife); err != nil {
		return api.Answer{}, err
	}
	return c.Submit(ctx, body)
}

func submitSubject(ctx context.Context, c *cli.Connection, body statement.SubjectBlock) error {
	answer, err := sendSubjectBlock(ctx, c, body)
	if err != nil {
		return err
	}
	if c.JSON() {
		return c.Term.JSON(subjectChangedJSON{body.Of, body.Issuer, body.Subject, answer.Index})
	}
	c.Term.Result("%s", summary.SubjectText(body.Of, body.Issuer, body.Subject))
	return nil
}

// subjectsToBlock returns the SSO identities to block for the user or workload identity "of". subject is the value of
// --subject, and may be empty. A result of one zero-valued element means all jobs of a workload identity.
func (typed Change) subjectsToBlock(ctx context.Context, c *cli.Connection, of statement.Person, subject string) ([]api.SeenSubject, error) {
	doc := c.Policy()
	machine, isMachine := doc.Machines[of]
	_, issuer := of.CutIssuer()
	_, isIssuer := doc.Issuers[issuer]
	switch {
	case isMachine && subject == "":
		return []api.SeenSubject{{}}, nil
	case isMachine:
		c.Term.Warn("this blocks only the jobs of %s whose sub is exactly %q; for all of them, leave out --subject", of, subject)
		return []api.SeenSubject{{Issuer: machine.Issuer, Subject: subject}}, nil
	// Search old policy revisions too, so that a user who was removed from the policy can still be blocked. Such a user
	// may still have access through an SSO group.
	case !of.FromDirectory() && subject != "":
		revisions := slices.AppendSeq(slices.Clone(typed.Revisions), c.Chain().Versions(1, policy.TopicUser(of), policy.TopicIssuers))
		return listedSubjects(revisions, of, subject)
	case !of.FromDirectory():
		return listedSubjects(typed.Revisions, of, subject)
	case !isIssuer:
		return nil, cli.Missing("write the user as NAME@ISSUER; to see the issuers: pim-ssh policy show",
			"no such identity provider in the policy: %s", issuer)
	// Accept the value of --subject without checking that it belongs to this user name. The identity provider may have
	// given the name to someone else, so the check could fail and delay an urgent block.
	case subject != "":
		return []api.SeenSubject{{Issuer: issuer, Subject: subject}}, nil
	}

	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	seen, err := brokers.SubjectsOf(ctx, of)
	if err == nil && len(seen) == 0 {
		seen = archivedSubjects(ctx, c, brokers, of)
	}
	if err == nil && len(seen) == 0 {
		err = cli.Missing(fmt.Sprintf("look up the user's %s claim in %s, then: pim-ssh block %s --subject ID --why \"…\"",
			doc.Issuers[issuer].Subject, issuer, of), "the brokers know of no request or approval by %s, so they do "+
			"not know the user's subject", of)
	}
	if err != nil {
		return nil, err
	}
	return seen, checkOneSubject(of, seen)
}

// listedSubjects returns the SSO subjects (permanent user IDs) that the policy revisions list for a user. If the "only"
// argument is not empty, all other subjects are left out.
func listedSubjects(revisions []*policy.Document, of statement.Person, only string) (found []api.SeenSubject, _ error) {
	isListed := false
	for _, doc := range revisions {
		entry, hasUser := doc.People[of]
		isListed = isListed || hasUser
		for _, issuer := range lists.SortedKeys(entry.Subjects) {
			one := api.SeenSubject{Issuer: issuer, Subject: entry.Subjects[issuer]}
			if one.Subject != "" && (only == "" || only == one.Subject) {
				found = lists.AppendNew(found, one)
			}
		}
	}

	if !isListed {
		return nil, cli.Missing("for an SSO user, add the identity provider, as in "+string(of)+"@corp",
			"no such user or workload identity in the policy: %s", of)
	}
	if len(found) == 0 {
		return nil, cli.Missing("pim-ssh block "+string(of)+" --why \"…\"", "the policy lists no such SSO subject for %s", of)
	}
	return found, nil
}

func subjectsToUnblock(ctx context.Context, c *cli.Connection, of statement.Person, only string) ([]api.SeenSubject, error) {
	blocked, err := c.Read(ctx, (*api.Client).BlockedSubjects)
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
		if i := slices.IndexFunc(blocked, func(b api.BlockedSubject) bool { return b.Subject == only }); i >= 0 && only != "" {
			return nil, cli.Missing("pim-ssh block --list", "subject %q is blocked under the name %s", only, blocked[i].Of)
		}
		return nil, cli.Missing("pim-ssh block --list", "%s is not blocked", of)
	}

	if !of.FromDirectory() {
		return found, nil
	}
	return found, checkOneSubject(of, found)
}

// checkOneSubject returns an error if the identity provider has given the name to several users.
func checkOneSubject(of statement.Person, found []api.SeenSubject) error {
	if len(found) == 1 {
		return nil
	}
	var each []string
	for _, one := range found {
		each = append(each, fmt.Sprintf("%q (%s)", one.Subject, one.At))
	}
	return cli.Usage("choose one with --subject ID", "several users have had the name %s: %s", of, summary.Some(each, ", "))
}
