package policyedit

import (
	"context"
	"fmt"
	"os"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// undoneChanges lists the published changes that a policy.yaml would undo without its author having seen them.
//
// If the file names its origin, these are the later changes that it lacks. Otherwise nobody knows what its author has
// seen. They are then the users whom it drops, and whatever it changes back to an earlier state, unless that only takes
// access away.
func undoneChanges(chain policy.Chain, file policyfile.File) (undone []string) {
	// Expires, Pins and Stops describe one revision, and do not come from policy.yaml.
	current := *chain.Current()
	current.Expires = 0
	current.Pins = nil
	current.Stops = ""
	next := file.Next(chain, 0)
	origin := file.Origin(chain).Revision

	var unexplained []string
	if origin == 0 {
		for _, user := range lists.Without(lists.SortedKeys(current.People), lists.SortedKeys(next.People)...) {
			undone = append(undone, fmt.Sprintf("%s is missing from the file", user))
		}
		unexplained = policyfile.DifferenceWithoutLosses(&current, &next)
	}

	isListed := map[string]bool{}
	for number := current.Revision; number > max(origin, 1) && (origin > 0 || len(unexplained) > 0); number-- {
		before, _ := chain.At(number - 1)
		format := "revision %d: %s"
		var lines []string
		if origin > 0 {
			lines = lists.Without(policyfile.Difference(before, &current), policyfile.Difference(before, &next)...)
		} else {
			format = "as before revision %d: %s"
			rest := lists.Without(unexplained, policyfile.Difference(&current, before)...)
			lines = lists.Without(unexplained, rest...)
			unexplained = rest
		}
		for _, line := range lines {
			if !isListed[line] {
				undone = append(undone, fmt.Sprintf(format, number, line))
			}
			isListed[line] = true
		}
	}
	return undone
}

// checkUndoing returns the published changes that a policy.yaml would undo, for the steward to confirm. If nobody can
// be asked, it refuses such a file.
func (j joined) checkUndoing(ctx context.Context, env *cli.Env, chain policy.Chain, file policyfile.File, flags RevisionFlags) (term.Field, error) {
	if flags.IsEdit || flags.ifRevision != nil || chain.Ref().Revision == 0 {
		return term.Field{}, nil
	}
	undone := term.Field{Label: "undoes", Lines: undoneChanges(chain, file)}
	if origin := file.Origin(chain); j.online && file.HasLifetime && origin.Revision > 0 && origin != chain.Ref() {
		// Only a shorter term counts, because a restore can make the current one look longer than it is.
		if current, differs := otherTerm(ctx, j.c, file.Lifetime); differs && current < file.Lifetime {
			undone.Lines = append(undone.Lines, fmt.Sprintf("revision %d: expires: %s", chain.Ref().Revision, days(current)))
		}
	}
	if len(undone.Lines) == 0 || (!flags.Yes && !env.NoInput && term.IsTerminal(os.Stdin)) {
		return undone, nil
	}

	env.Term.StderrCard(term.Card{Fields: []term.Field{undone}})
	return undone, broker.Refusef(broker.Conflict, fmt.Sprintf("make the file agree with pim-ssh policy show on these points; if "+
		"it is meant to undo them, run pim-ssh policy propose or pim-ssh policy sign with --if-revision %d", chain.Ref().Revision),
		"the file would undo published changes, so nothing was signed")
}

// warnOfReturningKeys warns about keys that an earlier revision removed and that the new revision lists again.
func warnOfReturningKeys(env *cli.Env, chain policy.Chain, next *policy.Document) {
	for _, person := range lists.SortedKeys(next.People) {
		for _, key := range next.People[person].Keys {
			if _, last := chain.LastOwner(key); last > 0 && last < chain.Ref().Revision {
				env.Term.Warn("this restores key %s of %s, which revision %d removed", key.Fingerprint(), person,
					last+1)
			}
		}
	}
}
