package policyedit

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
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

// PrintStatus compares a policy.yaml with the published policy, and prints the differences. It returns an error unless
// the file is the policy in force.
func PrintStatus(env *cli.Env, s Source, p Published) error {
	current := p.Chain.Current()
	state, matches, refusal := p.compare(env, s)
	changes := append([]string{}, s.changesTo(p.Chain, *current)...)

	if env.JSON() {
		if err := env.Term.JSON(statusJSON{s.Path, state, matches, p.Chain.Ref(), current.Expires, changes}); err != nil {
			return err
		}
		return refusal
	}
	if refusal == nil {
		env.Term.Result("%s is the policy in force: revision %d, expires %s", s.Path, matches, env.Instant(current.Expires))
		return nil
	}

	next := s.Next(p.Chain, current.Expires)
	for _, line := range slices.Concat(changes, policyfile.NewlyGrantOnly(current, &next), policyfile.NewlyRefused(p.Chain, &next)) {
		env.Term.Result("%s", line)
	}
	if state == "changed" {
		for _, line := range undoneChanges(p.Chain, s.File) {
			env.Term.Warn("this undoes a published change (%s)", line)
		}
		for _, warning := range NewWarnings(current, &next, env.Clock()) {
			env.Term.Warn("warning: %s", warning)
		}
	}
	return refusal
}

// compare compares a policy.yaml with the published policy. It returns a state such as "in-force" or "waiting", and the
// number of the revision with the same content, if any. For every state but "in-force", it also returns an error that
// explains the state.
func (p Published) compare(env *cli.Env, s Source) (state string, matches uint64, err error) {
	current := p.Chain.Current()
	says := func(doc *policy.Document) bool { return doc != nil && len(s.changesTo(p.Chain, *doc)) == 0 }
	refuse := func(hint, format string, args ...any) error {
		return broker.Refusef(broker.Conflict, hint, "%s is not the policy in force (revision %d): %s", s.Path,
			current.Revision, fmt.Sprintf(format, args...))
	}

	switch {
	case says(current) && current.Expires <= env.Clock():
		return "expired", current.Revision, broker.Refusef(broker.Conflict, "pim-ssh policy renew",
			"%s is revision %d, which expired at %s", s.Path, current.Revision, env.Instant(current.Expires))
	case says(current):
		return "in-force", current.Revision, nil
	case says(p.Announced):
		return "announced", p.Announced.Revision, refuse("run this command again after the delay",
			"it is revision %d, which is signed and waiting for its delay to end", p.Announced.Revision)
	case says(p.Waiting):
		return "waiting", p.Waiting.Revision, refuse("ask another steward to run: pim-ssh policy approve",
			"it is revision %d, which is waiting for signatures", p.Waiting.Revision)
	}

	path := text.ShellWord(s.Path)
	replace := "pim-ssh policy show --replace --out " + path
	if older := s.olderRevision(p.Chain); older > 0 {
		return "outdated", older, refuse("get the newer file, for example with git pull; or else update this one, "+
			"keeping its comments: pim-ssh policy edit --policy "+path+"; or replace it: "+replace, "it is the older revision %d", older)
	}
	if !sharesBroker(current, &s.Document) {
		return "changed", 0, refuse(useOwnFile, "it lists none of this deployment's brokers")
	}
	return "changed", 0, refuse(fmt.Sprintf("pim-ssh policy edit --policy %s; to discard those changes and the comments: %s; to "+
		"publish them: pim-ssh policy propose %[1]s", path, replace), "it has %s that no steward has published",
		text.Count(len(s.changesTo(p.Chain, *current)), "change"))
}
