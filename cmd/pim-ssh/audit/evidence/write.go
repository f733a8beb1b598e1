package evidence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/evidence"
	"pim-ssh/broker/event"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/audit/play"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

const example = "pim-ssh audit evidence g-k7q2 --out INC-42"

// Command is pim-ssh evidence.
func Command(env *cli.Env) *cobra.Command {
	var selection audit.SelectionFlags
	var dir string
	var allReports bool
	cmd := &cobra.Command{
		Use:   "evidence [GRANT] --out FOLDER",
		Short: "export evidence of a grant or a period for an external auditor",
		Long: `Writes a folder that proves a grant, a break-glass session (e-N@HOST) or a period. It contains the
signed messages, the policy, the hosts' enrolments, proofs that the events are in the audit log,
and the encrypted recordings. You sign the list of its files. Anyone who knows the deployment's id
can verify it offline, without joining the deployment.

The folder discloses every revision of the whole policy, and the reasons and sudo commands of its
grants.`,
		Example: `  pim-ssh audit evidence g-k7q2 --out INC-42
  pim-ssh audit evidence --host db1 --since 2026-12-01 --until 2027-01-01 --out db1-december
  # What the recipient runs
  pim-ssh audit evidence verify INC-42 --deployment ID`,
		Args: cli.AtMostOneArg("GRANT", example),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := selection.Selection(env)
			if err != nil {
				return err
			}
			if s.ID = strings.Join(args, ""); s.ID == "" && s.Since == 0 {
				return cli.Usage(example, "evidence requires a GRANT, or a period that starts with --since")
			}
			if dir == "" {
				return cli.Usage(example, "specify the new folder with --out")
			}
			if err = evidence.CheckAbsent(dir); err == nil {
				err = write(cmd.Context(), env, s, dir, allReports)
			}
			if errors.Is(err, fs.ErrExist) {
				return cli.Invalid("specify a new folder with --out", "%s already exists, and evidence never overwrites anything", dir)
			}
			return err
		},
	}
	selection.Add(cmd)
	audit.AddArchiveFlag(cmd, env)
	cli.OutFlag(cmd, env, &dir, "write the evidence to this new `FOLDER`")
	cmd.Flags().BoolVar(&allReports, "all-reports", false,
		"include the hosts' reports about other users in that time, to prove that no report is missing")
	cmd.AddCommand(verifyCommand(env), playCommand(env))
	return cmd
}

// export is one run of the command.
type export struct {
	c      *cli.Connection
	record *audit.Selection
	source *play.Source
	writer *evidence.Writer
	added  map[string]bool // grants; two entries can have one id
}

func write(ctx context.Context, env *cli.Env, s *audit.Selection, dir string, allReports bool) error {
	c, err := s.Open(ctx, env, "")
	if err != nil {
		return err
	}
	if err := c.Update(ctx); err != nil { // the checkpoint may cover a revision that came meanwhile
		return err
	}
	accesses, err := s.Grants()
	if err != nil {
		return err
	}
	if len(accesses) == 0 {
		return cli.Missing("pim-ssh audit grants", "no matching grants or break-glass sessions; a folder cannot "+
			"prove that there were none")
	}
	x := &export{c: c, record: s, added: map[string]bool{}}
	if x.source, err = play.NewSource(ctx, c, s); err != nil {
		return err
	}
	if x.writer, err = x.create(dir, allReports); err != nil {
		return err
	}
	defer x.writer.Discard()
	if err := x.addAll(ctx, accesses); err != nil {
		return err
	}
	verdict, err := x.finish(ctx)
	if err != nil {
		return err
	}
	return tellWritten(env, dir, verdict, allReports)
}

func (x *export) create(dir string, allReports bool) (*evidence.Writer, error) {
	s, chain := x.record, x.c.Chain()
	head, err := x.c.Head(evidence.Kind, 0) // it names the newest revision that is not disputed
	if err != nil {
		return nil, err
	}
	config := evidence.Config{Chain: chain, Record: evidence.Record{Signed: s.Signed, Source: s.Record.Source},
		Question: evidence.Question{ID: s.ID, Since: s.Since, Until: s.Until, Person: s.Person, Host: s.Host, Role: s.Role},
		Now:      head.Created, AllReports: allReports, Disputed: head.Policy != chain.Ref()}
	if config.ProviderKeys, err = s.ProviderKeys(); err != nil {
		return nil, err
	}
	return evidence.Create(dir, config)
}

func (x *export) addAll(ctx context.Context, accesses []*summary.Access) error {
	progress := x.c.Term.Progress("collecting evidence", uint64(len(accesses)))
	defer progress.Done()
	for _, a := range accesses {
		if err := x.add(ctx, a); err != nil {
			return err
		}
		progress.Add(1)
	}
	return nil
}

// add adds a grant or entry, after the grant that it extends and before those that extend it: sessions go on from one to
// the next.
func (x *export) add(ctx context.Context, a *summary.Access) error {
	if a.Kind == summary.ByGrant && x.added[a.ID] {
		return nil
	}
	x.added[a.ID] = true
	if err := x.addGrant(ctx, a.Extends); err != nil {
		return err
	}
	g := evidence.Gathered{Stores: func(rec *verify.Recording) []verify.Store { return x.source.Stores(ctx, rec) }}
	for _, index := range a.Events {
		e, err := x.record.Event(index)
		if err != nil {
			return err
		}
		g.Own = append(g.Own, e)
	}
	var err error
	if g.Input, err = x.source.Input(ctx, a); err != nil {
		return err
	}
	ofStores, err := x.writer.Add(g)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	} else if err != nil {
		return err
	}
	for _, r := range ofStores {
		x.c.Term.Warn("%s, the recording of %s on %s: %s", a.ID, r.Session, r.Host, r.Text)
	}
	for _, e := range g.Input.Events {
		if filed, is := e.(*event.RequestFiled); is && evidence.Extended(e) == a.ID {
			if err := x.addGrant(ctx, filed.Request.Stem().Grant()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *export) addGrant(ctx context.Context, id broker.GrantID) error {
	if id == "" || x.added[string(id)] {
		return nil
	}
	other := *x.record
	other.Question = summary.Question{ID: string(id), Host: x.record.Host}
	found, err := other.Grants()
	switch {
	case broker.KindOf(err) == broker.Missing: // it was on other hosts
		return nil
	case err != nil:
		return err
	}
	return x.add(ctx, found[0])
}

func (x *export) finish(ctx context.Context) (evidence.Verdict, error) {
	records, err := audit.BrokerRecords(ctx, x.c)
	if err != nil {
		return evidence.Verdict{}, err
	}
	var others []evidence.Record
	for _, r := range records {
		if r.Err != nil {
			x.c.Term.Warn("omitting the checkpoint of broker %s: %v", r.Name, r.Err)
			continue
		}
		others = append(others, evidence.Record{Signed: r.Signed, Source: r.Source})
	}
	var progress *term.Progress // starts only after the signature, which may need a prompt
	defer func() { progress.Done() }()
	return x.writer.Finish(others, func(encode func(statement.Head) ([]byte, error)) (statement.Proof, error) {
		proof, err := x.c.SignAsReader(ctx, evidence.Kind, encode)
		progress = x.c.Term.Progress("verifying the new folder", 0)
		return proof, err
	})
}

// tellWritten succeeds with faults too: evidence of a fault is evidence.
func tellWritten(env *cli.Env, dir string, v evidence.Verdict, allReports bool) error {
	var faults, unfinished []string
	for _, a := range v.Accesses {
		if wasRunning(a) {
			unfinished = append(unfinished, fmt.Sprintf("more events of %s may arrive: write a new folder later", a.ID))
		}
		for _, r := range a.Findings {
			if r.Kind.IsFault() {
				faults = append(faults, fmt.Sprintf("verification will show a fault in %s: %s", a.ID, r.Text))
			}
		}
	}
	command := fmt.Sprintf("pim-ssh audit evidence verify %s --deployment %s", dir, v.Deployment)
	env.Term.WarnSome(append(faults, unfinished...), command)
	if env.JSON() {
		return env.Term.JSON(verdictJSON{Intact: true, Verdict: v})
	}
	env.Term.Result("wrote %s: %s, %s", dir, counted(v), cli.Count(v.Events, "event"))
	env.Term.Info("it discloses the whole policy (%s), and the reasons and sudo commands of its grants; recordings "+
		"stay encrypted",
		cli.Count(int(v.Policy.Revision), "revision"))
	if allReports {
		env.Term.Info("it also discloses what other users did on these hosts in that time")
	}
	env.Term.Info("the recipient should get the deployment's id from a steward, separately from the folder, and run:")
	env.Term.Info("  %s", command)
	return nil
}

func counted(v evidence.Verdict) string {
	if len(v.Accesses) == 1 {
		return v.Accesses[0].ID
	}
	return fmt.Sprintf("%d grants or break-glass sessions", len(v.Accesses))
}
