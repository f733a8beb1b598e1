package evidence

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/evidence"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/playback"
	"pim-ssh/cmd/pim-ssh/term"
)

const (
	verifyExample = "pim-ssh audit evidence verify INC-42 --deployment ID"
	playExample   = "pim-ssh audit evidence play INC-42 --deployment ID --identity recordings.key"
	whereFrom     = "get the id from a steward (pim-ssh account whoami shows it), never from the folder or from the " +
		"person who sent it"
)

// verdictJSON is what -o json prints for an intact folder.
type verdictJSON struct {
	Intact           bool `json:"intact"`
	evidence.Verdict `json:",embed"`
}

// damageJSON is what -o json prints for a folder that is not intact.
type damageJSON struct {
	Intact bool             `json:"intact"`
	Sound  bool             `json:"sound"`
	Files  []evidence.Fault `json:"files"`

	Verdict verdict.Verdict `json:"verdict"`
}

// The reasons why an evidence folder can be rejected as a whole.
const (
	notIntact       verdict.Code = "not-intact"       // a file was altered, removed or added
	wrongDeployment verdict.Code = "wrong-deployment" // the folder names another deployment, so no other file was checked
)

func addDeployment(cmd *cobra.Command, id *string) {
	cmd.Flags().StringVar(id, "deployment", "", "the deployment's `ID`, or a revision's hash; get it from a steward, not from the folder")
}

func verifyCommand(env *cli.Env) *cobra.Command {
	var id string
	var requireComplete bool
	cmd := &cobra.Command{
		Use:   "verify FOLDER --deployment ID",
		Short: "verify an evidence folder offline, without any key",
		Long: `Checks every file, and proves each grant again from its signed request and approvals under the
policy in effect at the time. Prints what the folder proves and what it cannot prove, and lists
every file that was altered, removed or added.

The result depends on the deployment's ID. Get it from a steward (stewards sign the policy;
pim-ssh account whoami shows the ID), never from the folder or from the person who sent it.
The hash of a later policy revision works too, for evidence that was exported since.`,
		Example: "  " + verifyExample,
		Args:    cli.OneArg("FOLDER", verifyExample),
		RunE: func(_ *cobra.Command, args []string) error {
			return withFolder(env, args[0], id, func(f *evidence.Folder) error { return printVerdict(env, f.Verdict(), requireComplete) })
		},
	}
	addDeployment(cmd, &id)
	auditlog.AddRequireCompleteFlag(cmd, &requireComplete)
	return cmd
}

// withFolder opens and verifies an evidence folder, and passes it to the callback if it is intact. Otherwise it lists
// the damaged files and returns an error.
func withFolder(env *cli.Env, dir, id string, use func(*evidence.Folder) error) error {
	if id == "" {
		return cli.Usage(whereFrom, "--deployment is required: without the deployment's ID, a folder proves nothing")
	}
	deployment, err := statement.ParseHash(strings.ToLower(strings.TrimSpace(id)))
	if err != nil {
		return cli.Usage(whereFrom, "--deployment requires the full id of 64 hexadecimal digits")
	}

	root, err := os.OpenRoot(dir)
	if err != nil {
		return cli.Missing("specify the folder itself; unpack a zip or tar file first", "%v", err)
	}
	defer root.Close()

	folder, err := evidence.Open(root.FS(), deployment)
	var damage *evidence.Damage
	switch {
	case errors.As(err, &damage):
		return printDamage(env, dir, damage)
	case broker.KindOf(err) != "": // this error already has a hint
		return err
	case err != nil:
		return cli.Invalid("specify the folder that contains manifest.json; after unpacking, it may be one level down", "%s: %v", dir, err)
	}
	return use(folder)
}

func printDamage(env *cli.Env, dir string, damage *evidence.Damage) error {
	failed := verdict.Verdict{State: verdict.Failed}
	code := notIntact
	if damage.IsForeign {
		code = wrongDeployment
	}
	auditlog.PrintVerdict(env, failed, "the evidence in "+dir, "")
	for _, fault := range damage.Faults {
		failed.Reasons = append(failed.Reasons, verdict.Reason{State: verdict.Failed, Code: code, Text: fault.File + ": " + fault.Why})
	}

	if env.JSON() {
		if err := env.Term.JSON(damageJSON{Files: damage.Faults, Verdict: failed}); err != nil {
			return err
		}
	}

	if damage.IsForeign {
		return cli.Invalid("check the id with a steward: it may be mistyped, or be the hash of a revision that is newer than the folder",
			"WRONG DEPLOYMENT: %s proves nothing for the id that you gave", dir)
	}
	for _, r := range failed.Reasons {
		env.Term.Warn("%s", r.Text)
	}
	return cli.Invalid("ask for the folder again as a zip or tar file, which keeps its files unchanged",
		"NOT INTACT: %s proves nothing: %s failed verification", dir, text.Count(len(damage.Faults), "file"))
}

func printVerdict(env *cli.Env, v evidence.Verdict, requireComplete bool) error {
	if !env.JSON() {
		printSentences(env, v)
	} else if err := env.Term.JSON(verdictJSON{Intact: true, Verdict: v}); err != nil {
		return err
	}
	if !v.Sound {
		return cli.Invalid("", "%s: the folder is unchanged since %s wrote it, but its contents show faults",
			auditlog.VerdictCell(v.Verdict.State).Text, v.Auditor)
	}
	return auditlog.VerdictError(v.Verdict, requireComplete)
}

func printSentences(env *cli.Env, v evidence.Verdict) {
	t := env.Term
	t.Result("The folder belongs to deployment %s.", v.Deployment)
	t.Result("%s, an auditor, wrote it at %s and signed the list of its files. No file has been altered, removed or added.", v.Auditor,
		v.Copied)
	t.Result("Its %d events are among the %d in the audit log that these brokers signed: %s.", v.Events, v.Record.Size,
		text.Join(v.Brokers, ", "))
	t.Result("%s selected: %s.", v.Auditor, describeSelection(v.Question))

	for _, a := range v.Accesses {
		t.Result("\n%s", a.ID)
		for _, line := range a.Holds {
			t.Result("  %s", line)
		}
		for _, r := range a.Findings {
			if r.Kind.IsFault() {
				t.Result("  %s: %s", term.Cell{Text: "FAULT", Tone: term.Danger}, r.Text)
			} else {
				t.Result("  note: %s", r.Text)
			}
		}
	}

	t.Result("\nWhat this folder cannot prove:")
	for _, line := range v.Limits {
		t.Result("  - %s", line)
	}

	t.Result("\nThese files are only informative, or were added by an operating system, and are not verified:")
	for _, name := range v.Unverified[:min(len(v.Unverified), 10)] {
		t.Result("  %s", name)
	}
	if more := len(v.Unverified) - 10; more > 0 {
		t.Result("  and %d more; use --json to list them all", more)
	}

	if len(v.Missing) > 0 {
		t.Result("\nWhat may be missing from the audit log:")
	}
	for _, r := range v.Missing {
		t.Result("  - %s", r.Text)
	}

	t.Result("\n%s: %s", auditlog.VerdictCell(v.Verdict.State), counted(v))
	if v.Verdict.State == verdict.Incomplete {
		t.WarnSome(auditlog.ReasonLines(v.Verdict), "use --json to list them all")
		t.Info("a folder does not change: if the missing reports arrive later, ask for a new one")
	}
}

func describeSelection(q evidence.Question) string {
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
	var o playback.Options
	cmd := &cobra.Command{
		Use:     "play FOLDER [GRANT] --deployment ID",
		Short:   "verify an evidence folder, and play or search its recordings",
		Long:    "Works like pim-ssh audit play, but reads the recordings from the folder and needs no network.",
		Example: "  " + playExample + "\n  pim-ssh audit evidence play INC-42 --deployment ID -i recordings.key --search 'DROP TABLE'",
		Args:    cli.AtMostTwoArgs("argument", playExample),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usage(playExample, "evidence play requires a FOLDER")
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
				env.Term.Info("the folder is intact; pim-ssh audit evidence verify lists what it cannot prove")
				s := playback.NewShow(env, o)
				s.AddReasons(f.Missing()...)
				return show(cmd.Context(), s, accesses)
			})
		},
	}

	addDeployment(cmd, &id)
	o.AddFlags(cmd)
	return cmd
}

// choose returns the grants and break-glass sessions that q selects. If q has the ID of a grant that extends earlier
// grants, those are returned too, oldest first. They are needed because a session that began under an earlier grant
// continues under the extension.
func choose(f *evidence.Folder, q summary.Question) ([]*evidence.Access, error) {
	found := lists.Drop(f.Accesses, func(a *evidence.Access) bool {
		if stem, isGrant := strings.CutPrefix(a.ID, "g-"); isGrant {
			return !q.HasThread(string(broker.Stem(stem).Request()))
		}
		return !q.HasThread(a.ID)
	})

	switch {
	case len(found) == 0:
		return nil, cli.Missing("pim-ssh audit evidence verify lists them", "no such grant or break-glass session in the folder: %s", q.ID)
	case q.ID != "" && found[0].ID != found[len(found)-1].ID:
		return nil, broker.Refusef(broker.Conflict, "type more of the id", "%s could be %s or %s", q.ID, found[0].ID,
			found[len(found)-1].ID)
	}

	// Follow the chain of extensions back to the original grant, and prepend each grant on the way. One backward pass
	// is enough, because f.Accesses lists earlier grants first.
	for _, a := range slices.Backward(f.Accesses) {
		if q.ID != "" && found[0].Grant != nil && string(found[0].Grant.Extends) == a.ID {
			found = slices.Insert(found, 0, a)
		}
	}
	return found, nil
}

func show(ctx context.Context, s *playback.Show, accesses []*evidence.Access) error {
	for _, a := range accesses {
		stores := func(_ context.Context, rec *accesscheck.Recording) []accesscheck.Store { return a.Stores(rec) }
		if err := s.Access(ctx, a.Access, stores); err != nil {
			return s.Finish(err)
		}
	}
	return s.Finish(nil)
}
