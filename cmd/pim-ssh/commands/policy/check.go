package policy

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/term"
)

// checkJSON is what policy check prints with -o json.
type checkJSON struct {
	File       string                `json:"file"`
	People     int                   `json:"people"`
	Roles      int                   `json:"roles"`
	Warnings   []warningJSON         `json:"warnings"`
	Breakglass []hostFindingsJSON    `json:"break_glass,omitempty"` // hosts where break-glass has a problem
	Exposure   []policyfile.Exposure `json:"exposure,omitempty"`
	Recording  []hostFindingsJSON    `json:"cannot_record,omitempty"`

	Page      []policyfile.ApprovalServerExposure `json:"page_exposure,omitempty"`
	Auditors  []policyfile.AuditorExposure        `json:"auditor_exposure,omitempty"`
	Pools     []policyfile.PoolExposure           `json:"pool_exposure,omitempty"`
	Operators []policyfile.OperatorExposure       `json:"operator_exposure"`
	Indirect  []policyfile.IndirectExposure       `json:"indirect_exposure,omitempty"`

	Blockers []statement.Person `json:"blockers,omitempty"`
}

type warningJSON struct {
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Warning string `json:"warning"`
}

func checkCommand(env *cli.Env) *cobra.Command {
	strict := false
	cmd := &cobra.Command{
		Use:     "check [FILE]",
		Aliases: []string{"validate"},
		Short:   "check a policy.yaml for errors and risky settings",
		Long: "Reports errors in FILE (default: policy.yaml) with their line and column: first unknown keys and\n" +
			"malformed values, and once those are fixed, undefined names and rules that contradict each other.\n\n" +
			"It also warns about valid but risky settings: commands that can start a shell, roles that undercut\n" +
			"each other, and approvals or stewards that depend on one user. It shows what an attacker could do\n" +
			"with an operator's key, or by compromising an identity provider or the mobile approval server.",
		Example: "  pim-ssh policy check\n\n" +
			"  # In CI, fail on warnings too\n" +
			"  pim-ssh policy check policy.yaml --strict",
		Args: cli.AtMostOneArg("FILE", "pim-ssh policy check policy.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return check(cmd.Context(), env, policyedit.SourcePath(env, strings.Join(args, "")), strict)
		},
	}
	cmd.Flags().BoolVar(&strict, "strict", false, "treat warnings as errors, except those about joined lines")
	return cmd
}

func check(ctx context.Context, env *cli.Env, path string, strict bool) error {
	data, err := policyedit.ReadText(path, bounded.ReadFile)
	if err != nil {
		return err
	}
	file, warnings, err := policyfile.ParseWarned(path, data, env.Clock())
	if err != nil {
		return err
	}
	policyedit.PrintNotes(env, file.Notes)

	doc := &file.Document
	people := len(doc.People)
	roles := len(doc.Roles)
	findings, unrecorded := hostFindings(ctx, env, doc)
	if env.JSON() {
		now := env.Clock()
		out := checkJSON{File: path, People: people, Roles: roles, Breakglass: findings, Recording: unrecorded,
			Page: pageExposures(doc, now), Auditors: policyfile.AuditorExposures(doc, now), Pools: policyfile.PoolExposures(doc),
			Operators: policyfile.OperatorExposures(doc, now), Blockers: doc.Blockers}
		for _, w := range warnings {
			out.Warnings = append(out.Warnings, warningJSON{w.Line, w.Column, w.Msg})
		}
		for _, role := range lists.SortedKeys(doc.Roles) {
			out.Exposure = append(out.Exposure, policyfile.Exposures(doc, role, now)...)
			out.Indirect = append(out.Indirect, policyfile.IndirectExposures(doc, role, now)...)
		}
		if err := env.Term.JSON(out); err != nil {
			return err
		}
	} else {
		printExposures(env, doc)
		printPageExposures(env, doc)
		printOperatorExposures(env, doc)
		printBlockers(env, doc)
		checkNewlyGrantOnly(ctx, env, doc)
		if doc.Breakglass == nil {
			env.Term.Info("the policy has no break-glass custodians: if the brokers, the policy or the agent fail, " +
				"an enforcing host can only be reached through its console")
		}
		for _, host := range findings {
			env.Term.Warn("break-glass on %s: %s", host.Host, strings.Join(host.Findings, "; "))
		}
		for _, host := range unrecorded {
			env.Term.Warn("recording on %s: %s", host.Host, strings.Join(host.Findings, "; "))
		}

		policyedit.PrintRemarks(env.Term.Warn, "warning", warnings)
		env.Term.Info("%s is %s: %s, %s%s", path, term.Cell{Text: "valid", Tone: term.Good}, text.Count(people, "user"),
			text.Count(roles, "role"), warningCount(warnings))
		if c, err := env.Offline(); err != nil {
			env.Term.Info("for a new deployment, run: pim-ssh policy sign %s --first", path)
		} else if !(policyedit.Source{File: file}).IsInForce(c.Chain()) {
			env.Term.Info("publish it with: pim-ssh policy propose %s", path)
		}
	}
	// With --strict, warnings make the check fail. The exception is warnings about YAML values that span several lines
	// (file.Joined), because authors cannot avoid those if their tools wrap long lines.
	if strict && len(warnings) > len(file.Joined) {
		return cli.Invalid("fix the warnings, or run without --strict", "%s has %s", path, text.Count(len(warnings), "warning"))
	}
	return nil
}

func printBlockers(env *cli.Env, doc *policy.Document) {
	for _, blocker := range doc.Blockers {
		env.Term.Result("blocker %s: its key gives no access, and can block %d users an hour, but no steward or custodian",
			blocker, fsm.MaxBlockedPerHour)
	}
}

// checkNewlyGrantOnly prints the Unix accounts that need no grant under the current policy, but will need one under
// doc. If this computer has no current policy to compare with, it says so.
func checkNewlyGrantOnly(ctx context.Context, env *cli.Env, doc *policy.Document) {
	c, err := env.Offline()
	if err != nil {
		env.Term.Info("this computer has no earlier revision to compare with, so it cannot show which accounts become grant-only")
		return
	}
	ctx, stop := context.WithTimeout(ctx, hostsTimeout)
	defer stop()
	_ = c.Update(ctx) // if no broker answers, use the newest saved revision
	printNewlyGrantOnly(env, c.Policy(), doc)
	for _, line := range policyfile.NewlyRefused(c.Chain(), doc) {
		env.Term.Info("%s", line)
	}
}

func warningCount(warnings policyfile.Errors) string {
	if len(warnings) == 0 {
		return ""
	}
	return ", " + text.Count(len(warnings), "warning")
}
