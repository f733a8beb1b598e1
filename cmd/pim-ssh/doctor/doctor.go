package doctor

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// state is how a check turned out.
type state string

const (
	isPresent   state = "ok"
	isMissing   state = "missing"
	isUnchecked state = "not-checked"
)

// Result is the outcome of one check, and one line of doctor --json.
type Result struct {
	Check   string `json:"check"`
	State   state  `json:"state"`
	Summary string `json:"summary"`
	Steps   []step `json:"steps,omitempty"`

	Title string `json:"-"`
}

// IsInPlace reports whether the check ran and found nothing missing.
func (r Result) IsInPlace() bool { return r.State == isPresent }

// step is a command that adds what is missing. Words in capitals are for the user to fill in.
type step struct {
	Where   string `json:"where,omitzero"` // "": here
	Command string `json:"command"`
}

func present(format string, args ...any) Result {
	return Result{State: isPresent, Summary: fmt.Sprintf(format, args...)}
}

func missing(format string, args ...any) Result {
	return Result{State: isMissing, Summary: fmt.Sprintf(format, args...)}
}

func unchecked(err error) Result { return Result{State: isUnchecked, Summary: err.Error()} }

// run adds a step for this computer.
func (r Result) run(command string) Result { return r.runAt("", command) }

func (r Result) runAt(where, command string) Result {
	r.Steps = append(r.Steps, step{where, command})
	return r
}

// Command is pim-ssh doctor.
func Command(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "doctor",
		Short: "list what the deployment lacks for production",
		Long: "Lists what is missing, most important first, with the commands that add it. Replace the words\n" +
			"in capitals. It changes nothing, and exits with 0 even if something is missing. It fails if the\n" +
			"brokers are unavailable or a clock is wrong.\n\n" +
			"To check a host, run `pim-hostd doctor` there.",
		Example: "  pim-ssh doctor",
		Args:    cli.NoArgs("pim-ssh doctor"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			cluster, err := cli.Read(ctx, c, (*api.Client).Cluster)
			broken := checkCluster(cluster, err)
			results := append(findForks(ctx, c, cluster), Examine(ctx, c)...)
			if env.JSON() {
				return cmp.Or(term.JSONLines(env.Term, results), broken)
			}
			printResults(env, results)
			return broken
		}),
	}
}

// checkCluster returns an error if the brokers are unavailable or a clock is wrong, but not if the user may not ask.
func checkCluster(shown api.Cluster, err error) error {
	if broker.KindOf(err) == broker.Unavailable || api.IsClockError(err) {
		return err
	}
	return shown.CheckClocks()
}

// maxWithSteps is how many items have room for their commands on a screen of 24 rows.
const maxWithSteps = 4

func printResults(env *cli.Env, results []Result) {
	t := env.Term
	with := func(s state) []Result {
		return cli.Keep(results, func(r Result) bool { return r.State == s })
	}
	lacking := with(isMissing)
	if len(lacking) > 0 {
		t.Result("%s", term.Strong("Missing for production, most important first:"))
	}
	for i, r := range lacking {
		if t.ShortResults() {
			t.Result("%s", term.Brief(fmt.Sprintf("%d. %s: %s", i+1, r.Title, r.Summary), t.Columns()))
			if i >= maxWithSteps {
				continue
			}
		} else {
			t.Result("\n%d. %s: %s", i+1, term.Strong(r.Title), r.Summary)
		}
		where := ""
		for _, s := range r.Steps {
			if s.Where != where {
				t.Result("   # %s", cmp.Or(s.Where, "then here"))
			}
			t.Result("%s", "   "+env.InProfile(s.Command))
			where = s.Where
		}
	}
	if t.ShortResults() && len(lacking) > 0 {
		t.Result("%d in place, %d not checked; --verbose shows all details and commands", len(with(isPresent)), len(with(isUnchecked)))
		return
	}
	separator := ""
	if len(lacking) > 0 {
		separator = "\n"
	}
	for _, group := range []struct {
		heading string
		results []Result
	}{{"Not checked:", with(isUnchecked)}, {"In place:", with(isPresent)}} {
		if len(group.results) > 0 {
			t.Result(separator+"%s", term.Strong(group.heading))
			separator = "\n"
		}
		for _, r := range group.results {
			t.Result("   %s: %s", r.Title, r.Summary)
		}
	}
}
