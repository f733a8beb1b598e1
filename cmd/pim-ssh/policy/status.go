package policy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// statusJSON is what policy status prints with --json.
type statusJSON struct {
	File string `json:"file"`
	// State says what the file matches: the current revision ("in-force" or "expired"), a revision that needs more
	// signatures ("waiting"), one that takes effect after a delay ("announced"), an older one ("outdated"), or none
	// ("changed").
	State   string              `json:"state"`
	Matches uint64              `json:"matches,omitzero"` // the revision that is equivalent to the file
	Policy  statement.PolicyRef `json:"policy"`           // the newest revision
	Expires statement.Time      `json:"expires"`
	Changes []string            `json:"changes"`
}

func statusCommand(env *cli.Env) *cobra.Command {
	var deployment string
	cmd := &cobra.Command{
		Use:   "status [FILE]",
		Short: "check whether a policy.yaml is the policy in force",
		Long: "Compares FILE (default: policy.yaml) with the policy that the brokers use, and prints what signing\n" +
			"it would change. It exits with 0 if the file is in force, and with 7 if it is not.\n\n" +
			"With --deployment it needs no key and no setup, so you can run it in CI. It verifies the\n" +
			"stewards' signatures on every revision since the first.",
		Example: "  pim-ssh policy status\n\n" +
			"  # In CI\n" +
			"  pim-ssh policy status policy.yaml --deployment \"$PIM_SSH_DEPLOYMENT\"",
		Args: cli.AtMostOneArg("FILE", "pim-ssh policy status policy.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := sourcePath(env, strings.Join(args, ""))
			file, err := readFile(env, path)
			if err != nil {
				return err
			}

			s := source{path: path, File: file}
			var p published
			if cmd.Flags().Changed("deployment") {
				p, err = readAsStranger(cmd.Context(), env, deployment, &s.Document)
			} else {
				p, err = readAsMember(cmd.Context(), env)
			}
			if err != nil {
				return err
			}
			s.recall(env, p.chain)
			return printStatus(env, s, p)
		},
	}
	cmd.Flags().StringVar(&deployment, "deployment", "", "the deployment's `ID`, for a computer that has not joined it")
	return cmd
}

func readAsMember(ctx context.Context, env *cli.Env) (published, error) {
	c, err := env.Connect(ctx)
	if errors.Is(err, client.ErrNotJoined) {
		return published{}, cli.Invalid("add --deployment ID; a steward sees the ID with: pim-ssh account whoami", "%v", err)
	}
	if err != nil {
		return published{}, err
	}

	p, err := readPublished(ctx, env, c.Chain())
	if err == nil && c.Oversees() {
		if waiting, err := c.Proposal(ctx); err != nil && !errors.Is(err, client.ErrNoProposals) {
			env.Term.Warn("cannot check whether a revision is waiting for signatures: %v", err)
		} else if waiting != nil {
			p.waiting = waiting.Next
		}
	}
	return p, err
}

func printStatus(env *cli.Env, s source, p published) error {
	current := p.chain.Current()
	state, matches, refusal := p.compare(env, s)
	changes := append([]string{}, s.changesTo(p.chain, *current)...)

	if env.JSON() {
		if err := env.Term.JSON(statusJSON{s.path, state, matches, p.chain.Ref(), current.Expires, changes}); err != nil {
			return err
		}
		return refusal
	}
	if refusal == nil {
		env.Term.Result("%s is the policy in force: revision %d, expires %s", s.path, matches, env.Instant(current.Expires))
		return nil
	}

	next := s.Next(p.chain, current.Expires)
	for _, line := range slices.Concat(changes, policyfile.NewlyGrantOnly(current, &next), policyfile.NewlyRefused(p.chain, &next)) {
		env.Term.Result("%s", line)
	}
	if state == "changed" {
		warnOfUndoing(env, p.chain, &next)
		for _, warning := range newWarnings(current, &next, env.Clock()) {
			env.Term.Warn("warning: %s", warning)
		}
	}
	return refusal
}

// compare compares a policy.yaml with the published policy. It returns a state such as "in-force" or "waiting", and the
// number of the revision with the same content, if any. For every state but "in-force", it also returns an error that
// explains the state.
func (p published) compare(env *cli.Env, s source) (state string, matches uint64, err error) {
	current := p.chain.Current()
	says := func(doc *policy.Document) bool { return doc != nil && len(s.changesTo(p.chain, *doc)) == 0 }
	refuse := func(hint, format string, args ...any) error {
		return broker.Refusef(broker.Conflict, hint, "%s is not the policy in force (revision %d): %s", s.path,
			current.Revision, fmt.Sprintf(format, args...))
	}

	switch {
	case says(current) && current.Expires <= env.Clock():
		return "expired", current.Revision, broker.Refusef(broker.Conflict, "pim-ssh policy renew",
			"%s is revision %d, which expired at %s", s.path, current.Revision, env.Instant(current.Expires))
	case says(current):
		return "in-force", current.Revision, nil
	case says(p.announced):
		return "announced", p.announced.Revision, refuse("run this command again after the delay",
			"it is revision %d, which is signed and waiting for its delay to end", p.announced.Revision)
	case says(p.waiting):
		return "waiting", p.waiting.Revision, refuse("ask another steward to run: pim-ssh policy approve",
			"it is revision %d, which is waiting for signatures", p.waiting.Revision)
	}

	path := cli.ShellWord(s.path)
	replace := "pim-ssh policy show --replace --out " + path
	if base, distance := nearestRevision(p.chain, s.Next(p.chain, 0)); distance == 0 && !s.wentBack {
		return "outdated", base.Revision, refuse("get the newer file, for example with git pull; or else update this one, "+
			"keeping its comments: pim-ssh policy edit --policy "+path+"; or replace it: "+replace, "it is the older revision %d", base.Revision)
	}
	if !sharesBroker(current, &s.Document) {
		return "changed", 0, refuse(useOwnFile, "it lists none of this deployment's brokers")
	}
	return "changed", 0, refuse(fmt.Sprintf("pim-ssh policy edit --policy %s; to discard those changes and the comments: %s; to "+
		"publish them: pim-ssh policy propose %[1]s", path, replace), "it has %s that no steward has published",
		cli.Count(len(s.changesTo(p.chain, *current)), "change"))
}
