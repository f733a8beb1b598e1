package evidence

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/evidence"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/play"
)

const (
	verifyExample = "pim-ssh evidence verify INC-42 --deployment ID"
	playExample   = "pim-ssh evidence play INC-42 --deployment ID --identity recordings.key"
	whereFrom     = "ask a steward, to whom pim-ssh whoami shows it; never take it from the folder or from whoever brought that"
)

// verdictJSON is what -o json prints of an intact folder.
type verdictJSON struct {
	Intact           bool `json:"intact"`
	evidence.Verdict `json:",embed"`
}

// damageJSON is what it prints of any other.
type damageJSON struct {
	Intact bool             `json:"intact"`
	Sound  bool             `json:"sound"`
	Files  []evidence.Fault `json:"files"`
}

func addDeployment(cmd *cobra.Command, id *string) {
	cmd.Flags().StringVar(id, "deployment", "", "the deployment's `ID`, which you have from a steward and not from the folder")
}

func verifyCommand(env *cli.Env) *cobra.Command {
	var id string
	cmd := &cobra.Command{
		Use:   "verify FOLDER --deployment ID",
		Short: "verify a folder of evidence, with no key and no network",
		Long: "Checks every file, proves each grant again from its signed statements under the policy of its time, and says\n" +
			"what holds and what no folder can prove. A file that is altered, missing or added is named.\n\n" +
			"Everything rests on the deployment's id:\n" + whereFrom + ".",
		Example: "  " + verifyExample,
		Args:    cli.OneArg("FOLDER", verifyExample),
		RunE: func(_ *cobra.Command, args []string) error {
			return withFolder(env, args[0], id, func(f *evidence.Folder) error { return tellVerdict(env, f.Verdict()) })
		},
	}
	addDeployment(cmd, &id)
	return cmd
}

// withFolder calls use for a folder that is intact, and names the files of any other.
func withFolder(env *cli.Env, dir, id string, use func(*evidence.Folder) error) error {
	if id == "" {
		return cli.Usage(whereFrom, "--deployment is missing: without the deployment's id a folder proves nothing")
	}
	deployment, err := statement.ParseHash(strings.ToLower(strings.TrimSpace(id)))
	if err != nil {
		return cli.Usage(whereFrom, "--deployment wants the whole id: 64 digits and letters from a to f")
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return cli.Missing("name the folder itself; unpack an archive first", "%v", err)
	}
	defer root.Close()
	folder, err := evidence.Open(root.FS(), deployment)
	var damage *evidence.Damage
	switch {
	case errors.As(err, &damage):
		return tellDamage(env, dir, damage)
	case err != nil:
		return cli.Invalid("name the folder that has manifest.json; an archive may have put it one level down", "%s: %v", dir, err)
	}
	return use(folder)
}

func tellDamage(env *cli.Env, dir string, damage *evidence.Damage) error {
	if env.JSON() {
		if err := env.Term.JSON(damageJSON{Files: damage.Faults}); err != nil {
			return err
		}
	}
	if damage.IsForeign {
		return cli.Invalid("compare the id with a steward's: it may be mistyped",
			"NOT OF THIS DEPLOYMENT: %s proves nothing for the id that you gave", dir)
	}
	for _, fault := range damage.Faults {
		env.Term.Warn("%s: %s", fault.File, fault.Why)
	}
	return cli.Invalid("compare the id with a steward's, and ask for the folder again, in a zip file",
		"NOT INTACT: %s proves nothing: %s wrong", dir, cli.Count(len(damage.Faults), "file"))
}

func tellVerdict(env *cli.Env, v evidence.Verdict) error {
	if !env.JSON() {
		tellSentences(env, v)
	} else if err := env.Term.JSON(verdictJSON{Intact: true, Verdict: v}); err != nil {
		return err
	}
	if !v.Sound {
		return cli.Invalid("", "NOT SOUND: the folder is as %s wrote it, but what it shows has faults", v.Auditor)
	}
	return nil
}

func tellSentences(env *cli.Env, v evidence.Verdict) {
	t := env.Term
	t.Result("The folder is of deployment %s.", v.Deployment)
	t.Result("%s, an auditor, copied it at %s and signed the list of its files. None is altered, missing or added.", v.Auditor,
		v.Copied)
	t.Result("Its %d events are among the %d of the record that these brokers signed: %s.", v.Events, v.Record.Size,
		strings.Join(cli.Strings(v.Brokers), ", "))
	t.Result("%s asked for: %s.", v.Auditor, asked(v.Question))
	for _, a := range v.Accesses {
		t.Result("\n%s", a.ID)
		for _, line := range a.Holds {
			t.Result("  %s", line)
		}
		for _, r := range a.Findings {
			if r.Kind.IsFault() {
				t.Result("  FAULT: %s", r.Text)
			} else {
				t.Result("  note: %s", r.Text)
			}
		}
	}
	t.Result("\nWhat this folder cannot prove:")
	for _, line := range v.Limits {
		t.Result("  - %s", line)
	}
	t.Result("\nOnly for reading, or added by an operating system; nothing in these is verified:")
	for _, name := range v.Unverified[:min(len(v.Unverified), 10)] {
		t.Result("  %s", name)
	}
	if more := len(v.Unverified) - 10; more > 0 {
		t.Result("  and %d more, which -o json lists", more)
	}
	switch {
	case v.Sound && slices.ContainsFunc(v.Accesses, wasRunning):
		t.Result("\nsound so far, but copied before the end: %s", counted(v))
	case v.Sound:
		t.Result("\nsound: %s", counted(v))
	}
}

func wasRunning(a evidence.AccessVerdict) bool {
	return slices.ContainsFunc(a.Findings, func(r verify.Remark) bool { return r.Kind == verify.Running })
}

func asked(q evidence.Question) string {
	var parts []string
	for _, part := range []struct {
		isSet bool
		text  string
	}{{q.ID != "", q.ID}, {q.Since != 0, "from " + q.Since.String()}, {q.Until != 0, "before " + q.Until.String()},
		{q.Person != "", "only " + string(q.Person)}, {q.Role != "", "only role " + string(q.Role)},
		{q.Host != "", "only what happened on " + string(q.Host)}} {
		if part.isSet {
			parts = append(parts, part.text)
		}
	}
	return strings.Join(parts, ", ")
}

func playCommand(env *cli.Env) *cobra.Command {
	var id string
	var o play.Options
	cmd := &cobra.Command{
		Use:     "play FOLDER [GRANT] --deployment ID",
		Short:   "verify a folder of evidence, and play or search its recordings",
		Long:    "Does what pim-ssh play does, with the recordings of a folder and with no network.",
		Example: "  " + playExample + "\n  " + playExample + " --search 'DROP TABLE'",
		Args:    cli.AtMostTwoArgs("FOLDER and GRANT", playExample),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usage(playExample, "evidence play wants a FOLDER")
			}
			q := summary.Question{ID: strings.Join(args[1:], "")}
			return withFolder(env, args[0], id, func(f *evidence.Folder) error {
				accesses, err := choose(f, q)
				if err != nil {
					return err
				}
				if err := o.Prepare(cmd, env, q); err != nil {
					return err
				}
				env.Term.Info("the folder is intact; pim-ssh evidence verify says what it cannot prove")
				return show(cmd.Context(), play.NewShow(env, o), accesses)
			})
		},
	}
	addDeployment(cmd, &id)
	o.AddFlags(cmd)
	return cmd
}

// choose returns what was asked for, after the grants that it extends: their sessions went on into it.
func choose(f *evidence.Folder, q summary.Question) ([]*evidence.Access, error) {
	found := slices.DeleteFunc(slices.Clone(f.Accesses), func(a *evidence.Access) bool {
		if stem, isGrant := strings.CutPrefix(a.ID, "g-"); isGrant {
			return !q.HasThread(string(broker.Stem(stem).Request()))
		}
		return !q.HasThread(a.ID)
	})
	switch {
	case len(found) == 0:
		return nil, cli.Missing("pim-ssh evidence verify lists them", "the folder has no grant or entry %s", q.ID)
	case q.ID != "" && found[0].ID != found[len(found)-1].ID:
		return nil, broker.Refusef(broker.Conflict, "type more of the id", "%s could be %s or %s", q.ID, found[0].ID,
			found[len(found)-1].ID)
	}
	for _, a := range slices.Backward(f.Accesses) { // each stands before those that extend it
		if q.ID != "" && found[0].Grant != nil && string(found[0].Grant.Extends) == a.ID {
			found = slices.Insert(found, 0, a)
		}
	}
	return found, nil
}

func show(ctx context.Context, s *play.Show, accesses []*evidence.Access) error {
	for _, a := range accesses {
		stores := func(_ context.Context, rec *verify.Recording) []verify.Store { return a.Stores(rec) }
		if err := s.Access(ctx, a.Access, stores); err != nil {
			return s.Finish(err)
		}
	}
	return s.Finish(nil)
}
