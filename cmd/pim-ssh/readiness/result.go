package readiness

import (
	"cmp"
	"fmt"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// state is the outcome of a check.
type state string

const (
	isPresent   state = "ok"
	isMissing   state = "missing"
	isUnchecked state = "not-checked"
)

// Result is the outcome of one check, and one line of doctor --json.
type Result struct {
	Check     string `json:"check"`
	State     state  `json:"state"`
	Summary   string `json:"summary"`
	Essential bool   `json:"essential"` // every deployment needs the feature, or this one already relies on it
	Steps     []step `json:"steps,omitempty"`

	Title    string `json:"-"`
	isStatus bool   // it is about how things are now, and not about the setup
	isFault  bool   // a part of the setup has stopped working
}

// IsInPlace reports whether the check ran and found nothing missing.
func (r Result) IsInPlace() bool { return r.State == isPresent }

// step is a command that adds what is missing. Words in capitals are for the user to fill in.
type step struct {
	Where   string `json:"where,omitzero"` // where to run the command; empty for this computer
	Command string `json:"command"`
}

func present(format string, args ...any) Result {
	return Result{State: isPresent, Summary: fmt.Sprintf(format, args...)}
}

func missing(format string, args ...any) Result {
	return Result{State: isMissing, Summary: fmt.Sprintf(format, args...)}
}

// unchecked is essential, because the error may hide something that is.
func unchecked(err error) Result {
	return Result{State: isUnchecked, Summary: err.Error(), Essential: true}
}

// run adds a suggested command for the user to run on this computer.
func (r Result) run(command string) Result { return r.runAt("", command) }

func (r Result) runAt(where, command string) Result {
	r.Steps = append(r.Steps, step{where, command})
	return r
}

// PrintResults says how things are now, and then lists the essential items that are missing. On a terminal without
// --verbose, it only counts the optional ones.
func PrintResults(c *cli.Connection, results []Result, isWorking bool) {
	t := c.Term
	status := lists.Keep(results, func(r Result) bool { return r.isStatus })
	results = lists.Drop(results, func(r Result) bool { return r.isStatus })
	if len(status) > 0 {
		// A backup job that was never set up is a matter of the setup.
		isCurrent := func(r Result) bool {
			return r.isFault || r.Check == "expiry" || r.Check == "fork" || (r.Check == "backups" && c.Policy().HasBackupJob())
		}
		printStatus(c, append(status, lists.Keep(results, isCurrent)...), isWorking)
	}

	essential := lists.Keep(results, func(r Result) bool { return r.Essential && !r.IsInPlace() })
	optional := lists.Keep(results, func(r Result) bool { return !r.Essential && !r.IsInPlace() })
	doc := c.Policy().AssumingWindows(c.Person())
	isAdmin := doc.Steward(c.Person()) || doc.Operator(c.Person()) || doc.Auditor(c.Person())
	if t.ShortResults() && !isAdmin {
		t.Result("This checks the deployment for its admins (%s). To check your own access, run:", cli.List(doc.Stewards.People))
		t.Result("  %s\n  %s", c.InProfile("pim-ssh account whoami"), c.InProfile("pim-ssh explain ROLE@HOST"))
		return
	}

	printSection(c.Env, "Still needed, most important first:", essential)
	if len(essential) == 0 && isWorking {
		t.Result("%s", term.Strong("The essentials are in place: backups, notifications, and a break-glass key in the policy."))
	}
	if !t.ShortResults() {
		printSection(c.Env, "Larger teams also add:", optional)
		printSection(c.Env, "In place:", lists.Keep(results, Result.IsInPlace))
	} else if len(optional) > 0 {
		t.Result("Larger teams add %s; to list them: %s", text.Count(len(optional), "more safeguard"), c.InProfile("pim-ssh doctor --verbose"))
	}
}

func printSection(env *cli.Env, heading string, results []Result) {
	t := env.Term
	for i, r := range results {
		if i == 0 {
			t.Result("%s", term.Strong(heading))
		}
		switch r.State {
		case isPresent:
			t.Result("   %s: %s", r.Title, r.Summary)
		case isUnchecked:
			t.Result("%d. %s: not checked: %s", i+1, term.Strong(r.Title), r.Summary)
		case isMissing:
			t.Result("%d. %s: %s", i+1, term.Strong(r.Title), r.Summary)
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
}
