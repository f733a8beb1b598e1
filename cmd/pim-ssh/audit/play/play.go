package play

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/cli"
)

const example = "pim-ssh audit play g-k7q2 --identity recordings.key"

// Command is pim-ssh play.
func Command(env *cli.Env) *cobra.Command {
	var selection audit.SelectionFlags
	var o Options
	cmd := &cobra.Command{
		Use:   "play [GRANT]",
		Short: "verify and play session recordings, or search them",
		Long: `Plays the recordings of a grant, a break-glass session (e-N@HOST) or a period. Each chunk of a
recording must be signed by its host, match its hash in the audit log, and fall within the grant
that users signed. If anything is missing or altered, it is reported, the rest is played, and the
exit code is 1.

The start of each line shows where it comes from:

  ==  pim-ssh itself
  |   the session's output
  !   the session's error output
  <   piped input
  *   a note about a file transfer
  ~   text that was overwritten or erased (only with --text)`,
		Example: "  " + example + "\n  pim-ssh audit play g-k7q2 --list\n" +
			"  pim-ssh audit play --search 'DROP TABLE' --since 7d --identity recordings.key",
		Args: cli.AtMostOneArg("GRANT", example),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := selection.Selection(env)
			if err != nil {
				return err
			}
			if s.ID = strings.Join(args, ""); s.ID == "" && s.Since == 0 {
				return cli.Usage("pim-ssh audit grants", "play requires a GRANT, or a period that starts with --since")
			}
			if err := o.Prepare(cmd, env, s.Question); err != nil {
				return err
			}
			return play(cmd.Context(), env, s, o)
		},
	}
	selection.Add(cmd)
	audit.AddArchiveFlag(cmd, env)
	o.AddFlags(cmd)
	return cmd
}

func play(ctx context.Context, env *cli.Env, s *audit.Selection, o Options) error {
	c, err := s.Open(ctx, env, "")
	if err != nil {
		return err
	}
	source, err := NewSource(ctx, c, s)
	if err != nil {
		return err
	}
	accesses, err := source.accesses()
	if err != nil {
		return err
	}
	show := NewShow(env, o)
	return show.Finish(source.showAll(ctx, show, accesses))
}

// showAll shows the accesses, and then the grants that only a broker's list of recordings names.
func (s *Source) showAll(ctx context.Context, show *Show, accesses []*summary.Access) error {
	listed := s.listedGrants(ctx)
	for _, a := range accesses {
		isListed := listed[a.ID]
		if delete(listed, a.ID); s.record.ID == "" && !isListed && !mayBeRecorded(s.shared.Chain, a) {
			show.NotRecorded++
		} else if err := s.show(ctx, show, a); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(listed)) {
		found, err := s.ask(summary.Question{ID: id, Host: s.record.Host}).Grants()
		if err == nil {
			err = s.show(ctx, show, found[0])
		} else if broker.KindOf(err) == broker.Missing {
			err = show.Access(ctx, verify.Open(verify.Input{ID: id, Chain: s.shared.Chain}), s.Stores)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Source) show(ctx context.Context, show *Show, a *summary.Access) error {
	in, err := s.Input(ctx, a)
	if err != nil {
		return err
	}
	return show.Access(ctx, verify.Open(in), s.Stores)
}

// accesses returns what was asked for, after the grants that it extends: their sessions went on into it.
func (s *Source) accesses() ([]*summary.Access, error) {
	all, err := s.record.Grants()
	for i := 0; err == nil && i < len(all); {
		extends := string(all[i].Extends)
		if extends == "" || slices.ContainsFunc(all, func(a *summary.Access) bool { return a.ID == extends }) {
			i++
			continue
		}
		var before []*summary.Access
		if before, err = s.ask(summary.Question{ID: extends, Host: s.record.Host}).Grants(); broker.KindOf(err) == broker.Missing {
			i, err = i+1, nil // it was on other hosts
		}
		all = slices.Insert(all, i, before...)
	}
	return all, err
}

// mayBeRecorded spares a period the grants of roles that no revision ever recorded.
func mayBeRecorded(chain policy.Chain, a *summary.Access) bool {
	for revision := chain.Ref().Revision; revision > 0; revision-- {
		doc, _ := chain.At(revision)
		if doc.Roles[a.Role].Record != policy.RecordNone || a.Kind == summary.ByBreakglass && doc.Recordings != nil {
			return true
		}
	}
	return false
}
