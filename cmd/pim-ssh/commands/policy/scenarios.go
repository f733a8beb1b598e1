package policy

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/simulate"
	"pim-ssh/cmd/pim-ssh/term"
)

// scenarioJSON is one line of policy test -o json.
type scenarioJSON struct {
	Name    string                `json:"name"`
	Line    int                   `json:"line"`
	Right   bool                  `json:"right"`
	Got     policyfile.Ending     `json:"got"`
	From    statement.Time        `json:"from,omitzero"`
	Until   statement.Time        `json:"until,omitzero"`
	Reason  string                `json:"said,omitzero"`
	Wrong   []simulate.Difference `json:"wrong,omitempty"`
	Untried []string              `json:"untried,omitempty"`
}

func testCommand(env *cli.Env) *cobra.Command {
	path := ""
	cmd := &cobra.Command{
		Use:   "test SCENARIOS",
		Short: "test a policy against scenarios of requests and approvals",
		Long: "Runs each scenario separately, using the same rules as brokers and hosts, with temporary keys\n" +
			"instead of the users' keys. It contacts a broker only to fetch the latest revision, and exits with 1\n" +
			"if a scenario does not have the expected result.\n\n" +
			"TOTP codes, hooks and budget already spent are not simulated. The output lists everything that was\n" +
			"not tested.",
		Example: "  # Run this before you sign, and in CI\n" +
			"  pim-ssh policy test scenarios.yaml --policy policy.yaml",
		Args: cli.OneArg("SCENARIOS", "pim-ssh policy test scenarios.yaml --policy policy.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return test(cmd.Context(), env, args[0], path)
		},
	}
	cmd.Flags().StringVar(&path, "policy", "", "the policy `FILE` to test (default: the latest revision)")
	return cmd
}

func test(ctx context.Context, env *cli.Env, path, policyPath string) error {
	doc, err := policyToTest(ctx, env, policyPath)
	if err != nil {
		return err
	}
	data, err := bounded.ReadFile(path)
	if err != nil {
		return cli.Invalid("man policy.yaml, under SCENARIOS", "%v", err)
	}
	scenarios, err := policyfile.ParseScenarios(path, data, &doc, env.Clock())
	if err != nil {
		return err
	}
	policyedit.PrintNotes(env, scenarios.Notes)

	played, err := simulate.Run(doc, scenarios)
	if err != nil {
		return err
	}

	wrong := 0
	untried := map[string]bool{}
	for _, one := range played {
		if !one.Matches() {
			wrong++
		}
		for _, what := range one.NotSimulated {
			untried[what+" of "+string(one.Role)] = true
		}
		if err := printScenario(env, path, one); err != nil {
			return err
		}
	}

	if len(untried) > 0 {
		env.Term.Info("not tested: %s", strings.Join(lists.SortedKeys(untried), ", "))
	}
	if wrong > 0 {
		return fmt.Errorf("%d of %s in %s failed", wrong, text.Count(len(played), "scenario"), path)
	}
	env.Term.Info("%s in %s passed", text.Count(len(played), "scenario"), path)
	return nil
}

// policyToTest returns the policy in a file, or the newest revision.
func policyToTest(ctx context.Context, env *cli.Env, path string) (policy.Document, error) {
	if path != "" {
		file, err := policyedit.ReadFile(env, path)
		return file.Document, err
	}
	c, err := env.ConnectOrOffline(ctx)
	if err != nil {
		return policy.Document{}, err
	}
	return *c.Policy(), nil
}

// printScenario prints one line for a scenario, followed by any differences from the expected result.
func printScenario(env *cli.Env, path string, p simulate.Result) error {
	wrong := p.Differences()
	if env.JSON() {
		return env.Term.JSON(scenarioJSON{p.Name, p.Line, len(wrong) == 0, p.Got, p.Opens, p.Closes, p.Explanation,
			wrong, p.NotSimulated})
	}
	if len(wrong) == 0 {
		env.Term.Result("%s     %s", term.Cell{Text: "ok", Tone: term.Good}, p.Name)
		return nil
	}

	env.Term.Result("%s  %s", term.Cell{Text: "wrong", Tone: term.Danger}, p.Name)
	env.Term.Result("       %s:%d", path, p.Line)
	for _, one := range wrong {
		env.Term.Result("     - %-8s %s", one.Field+":", one.Want)
		env.Term.Result("     + %-8s %s", one.Field+":", cmp.Or(one.Got, "nothing"))
	}
	if p.Explanation != "" && p.Because == "" {
		env.Term.Result("       %s", p.Explanation)
	}
	return nil
}
