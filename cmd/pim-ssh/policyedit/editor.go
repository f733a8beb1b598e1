package policyedit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// EditByHand opens the policy in the user's editor. It edits a temporary copy, so that policy.yaml changes only once
// the brokers have the revision.
func EditByHand(ctx context.Context, env *cli.Env, flags cli.EditFlags) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	p, err := planByHand(ctx, c, flags)
	if err != nil {
		return err
	}

	start := p.base
	draft, err := os.CreateTemp("", "policy-*.yaml")
	if err != nil {
		return err
	}
	_, err = draft.Write(start.Text)
	if err := errors.Join(err, draft.Close()); err != nil {
		return err
	}

	if p.after, err = editUntilValid(ctx, env, draft.Name()); err == nil {
		err = p.publishEdited(ctx, c, flags)
	}
	if saved, _ := bounded.ReadFile(draft.Name()); err != nil && !bytes.Equal(saved, start.Text) {
		env.Term.Warn("your changes are saved in %s; to continue, run pim-ssh policy edit, and copy them from there", draft.Name())
		return err
	}
	// If nothing has changed, do not delete the temporary file. Some editors return at once and stay open in the
	// background, so the user may still be editing it.
	if bytes.Equal(p.after.Text, start.Text) {
		env.Term.Info("if your editor is still open, your changes stay in %s; set EDITOR to a command that waits, "+
			"such as \"code --wait\", run pim-ssh policy edit, and copy them from there", draft.Name())
		return err
	}
	return cmp.Or(err, os.Remove(draft.Name()))
}

// planByHand prepares an edit in the user's editor. The text that the editor starts with is returned in p.base.
func planByHand(ctx context.Context, c *cli.Connection, flags cli.EditFlags) (p plannedEdit, err error) {
	if err := CheckSteward(c); err != nil {
		return p, err
	}
	if waiting, _ := c.Proposal(ctx); waiting != nil { // Ignore the error here; it is reported when the revision is submitted.
		return p, anotherIsWaiting(c, waiting)
	}

	if p.before, err = SourceToEdit(c, flags); err != nil {
		return p, err
	}
	p.chain = c.Chain()
	p.base = p.before
	if !p.before.IsInForce(p.chain) && !p.catchUp() {
		c.Term.Warn("warning: %s already differs from the policy in force: %s", p.before.Path,
			summary.Some(p.before.changesTo(p.chain, *p.chain.Current()), "; "))
	}
	p.catchUpTerm(ctx, c)
	if p.base.IsInForce(p.chain) {
		p.base.Text = policyfile.SetOrigin(p.base.Text, p.chain.Ref(), statement.PolicyRef{})
	}
	return p, nil
}

// publishEdited proposes the edited policy, unless only comments have changed, and saves the text. If the steward has
// no policy.yaml, it creates one to keep their comments.
func (p plannedEdit) publishEdited(ctx context.Context, c *cli.Connection, flags cli.EditFlags) (err error) {
	r := currentRevision(p.chain)
	if p.after.IsInForce(p.chain) && !p.changesTerm() {
		c.Term.Info("the policy is unchanged")
	} else {
		if err := c.Update(ctx); err == nil && c.Chain().Ref() != p.chain.Ref() {
			return lostRace(c, p.chain, true)
		}
		// The text is a mere edit only if it still names the current revision. The user may have pasted in an old file.
		isEdit := p.after.Origin(p.chain) == p.chain.Ref()
		r, err = Submit(ctx, c, p.chain, p.after.File, RevisionFlags{SignFlags: flags.SignFlags, IsEdit: isEdit, ChoseTerm: p.changesTerm()})
		if err != nil {
			return err
		}
		if err := PrintProposed(c, r); err != nil {
			return err
		}
	}

	text := p.after.textAs(c.Chain(), r, p.after.Origin(p.chain))
	switch {
	case bytes.Equal(text, p.before.Text), p.before.isExported && bytes.Equal(text, p.base.Text):
		return nil
	case !p.before.isExported:
		return p.before.Replace(text)
	}
	path, err := DefaultPath(c.Env)
	if err != nil {
		return err
	}
	c.Term.Info("saving your text, with its comments, in %s", path)
	return cli.WriteFile(path, text, 0o644)
}

// editUntilValid runs the editor, and offers to reopen it at the first error until the file is valid.
func editUntilValid(ctx context.Context, env *cli.Env, path string) (Source, error) {
	for line := 0; ; {
		if err := runEditor(env, path, line); err != nil {
			return Source{}, cli.Invalid("set EDITOR to your editor's command, such as: export EDITOR=nano", "the editor failed: %v", err)
		}
		s, err := ReadSource(path)
		mistakes, hasMistakes := errors.AsType[policyfile.Errors](err)
		if !hasMistakes || !env.MayAsk() {
			PrintNotes(env, s.Notes)
			return s, err
		}

		PrintRemarks(env.Term.Warn, "error", mistakes)
		if again, err := env.Term.ConfirmByDefault(ctx, term.Card{}, "edit it again?"); !again {
			return Source{}, cmp.Or(err, ErrNotSigned)
		}
		line = mistakes[0].Line
	}
}

// takesLine lists the editors that accept an argument such as +12 to jump to a line. Other editors would try to open a
// file named "+12".
var takesLine = []string{"vi", "vim", "nvim", "nano", "emacs", "emacsclient", "micro", "editor"}

func runEditor(env *cli.Env, path string, line int) error {
	editor := strings.TrimSpace(cmp.Or(env.Getenv("VISUAL"), env.Getenv("EDITOR")))
	if editor == "" && !env.MayAsk() {
		return term.ErrNoInput
	}

	args := strings.Fields(cmp.Or(editor, "notepad"))
	if !env.Windows {
		editor = cmp.Or(editor, "vi")
		args = []string{"sh", "-c", editor + ` "$@"`, editor}
		if line > 0 && slices.Contains(takesLine, filepath.Base(strings.Fields(editor)[0])) {
			args = append(args, fmt.Sprint("+", line))
		}
	}

	// No context is used, because Ctrl-C must not kill an editor with unsaved work.
	cmd := exec.Command(args[0], append(args[1:], path)...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = env.Stderr
	cmd.Stderr = env.Stderr
	return cmd.Run()
}
