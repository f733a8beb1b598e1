package auditlog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// AddRequireCompleteFlag adds --require-complete to a command that gives a verdict.
func AddRequireCompleteFlag(cmd *cobra.Command, required *bool) {
	cmd.Flags().BoolVar(required, "require-complete", false, "exit with 1 unless the verdict is \"verified\", even if a grant is only still open")
}

// StillOpen is displayed instead of "incomplete" if nothing is missing, but a grant or session has not ended yet. It
// never appears in JSON or CSV.
const StillOpen verdict.State = "verified so far"

// ShownState returns the state to display for a verdict.
func ShownState(v verdict.Verdict) verdict.State {
	mayBeLost := func(r verdict.Reason) bool { return r.VerifiedUpTo == 0 }
	if v.State != verdict.Incomplete || len(v.Reasons) == 0 || slices.ContainsFunc(v.Reasons, mayBeLost) {
		return v.State
	}
	return StillOpen
}

// headlineOf summarises a verdict in one line. That is usually a single word, as in VerdictCell. If some access has not
// ended yet, it is a sentence such as "verified up to 10:31; 3 grants are still open".
func headlineOf(v verdict.Verdict, formatTime func(statement.Time) string) term.Cell {
	state := ShownState(v)
	if state != StillOpen {
		return VerdictCell(state)
	}

	grants := map[broker.GrantID]bool{}
	for _, r := range v.Reasons {
		grants[r.Grant] = true
	}
	delete(grants, "") // Do not count break-glass sessions, which have no grant ID. ReasonLines lists them.

	text := "verified up to " + formatTime(v.Reasons[0].VerifiedUpTo)
	if len(grants) == 1 {
		text += "; 1 grant is still open"
	} else if len(grants) > 1 {
		text += fmt.Sprintf("; %d grants are still open", len(grants))
	}
	return term.Cell{Text: text}
}

// VerdictCell returns a verdict as a terminal shows it.
func VerdictCell(state verdict.State) term.Cell {
	switch state {
	case verdict.Verified:
		return term.Cell{Text: string(state), Tone: term.Good}
	case StillOpen:
		return term.Cell{Text: string(state)}
	case verdict.Incomplete:
		return term.Cell{Text: string(state), Tone: term.Waiting}
	}
	return term.Cell{Text: "FAILED", Tone: term.Danger}
}

// ReasonLines returns a line for each reason. Failures come first. Grants that are merely still open are left out.
func ReasonLines(v verdict.Verdict) []string {
	var failures, missing, running []string
	for _, r := range v.Reasons {
		line := r.String()
		if r.Grant != "" && !strings.Contains(line, string(r.Grant)) {
			line = cli.ShortID(string(r.Grant)) + ": " + line
		}
		switch {
		case r.State == verdict.Failed:
			failures = append(failures, line)
		case r.VerifiedUpTo != 0 && r.Grant != "":
		case r.Code == hostverify.Running:
			running = append(running, line)
		default:
			missing = append(missing, line)
		}
	}
	return slices.Concat(failures, missing, running)
}

// PageVerdict is a verdict as a web page or a report shows it.
type PageVerdict struct {
	State    verdict.State
	Headline string
	Basis    string
	Reasons  []string
	Omitted  int
}

// NewPageVerdict prepares v, the result of verifying the events that s selects, for display on a web page. It lists at
// most maxReasons problems, and counts the rest.
func NewPageVerdict(s *reader.Selection, v verdict.Verdict, maxReasons int) PageVerdict {
	lines := ReasonLines(v)
	shown := min(len(lines), maxReasons)
	headline := headlineOf(v, statement.Time.String)
	return PageVerdict{ShownState(v), headline.Text, DescribeBasis(s.Basis()), lines[:shown], len(lines) - shown}
}

// PrintVerdict prints a verdict and its reasons. It uses standard error, so that they do not end up in a table or a
// file.
//
// The "what" argument names the thing that was verified, such as "the whole audit log". The "all" argument is a hint on
// how to see all reasons, for when there are too many to print.
func PrintVerdict(env *cli.Env, v verdict.Verdict, what, all string) {
	if v.State == verdict.Verified {
		env.Term.Info("%s: %s", VerdictCell(v.State), what)
		return
	}
	format := "%s: %s"
	if ShownState(v) == StillOpen {
		// This headline is a whole sentence, so print it last, as in "the whole audit log: verified up to 10:31".
		format = "%[2]s: %[1]s"
	}
	env.Term.Warn(format, headlineOf(v, env.Instant), what)
	env.Term.WarnSome(ReasonLines(v), all)
}

// JSONPrinter is a callback that prints just a verdict, in a particular command's JSON format. It is used when
// verification fails and the command has no other result.
type JSONPrinter func(verdict.Verdict) error

// NewJSONPrinter returns a JSONPrinter that converts the verdict with the "object" function, and prints the result as JSON. It
// prints nothing unless the user asked for JSON output.
func NewJSONPrinter(env *cli.Env, object func(verdict.Verdict) any) JSONPrinter {
	return func(v verdict.Verdict) error {
		if !env.JSON() {
			return nil
		}
		return env.Term.JSON(object(v))
	}
}

// PrintFailure prints a failed verdict if err means that the audit log did not pass verification. It also passes the
// verdict to asJSON, unless that is nil. For other errors, such as an unreachable broker, it prints nothing.
//
// It always returns err, which has the details.
func PrintFailure(env *cli.Env, err error, asJSON JSONPrinter) error {
	v, isFailure := reader.FailureOf(err)
	if !isFailure {
		return err
	}
	if asJSON != nil {
		_ = asJSON(v) // the failure matters more than an error in printing it
	}
	PrintVerdict(env, verdict.Verdict{State: v.State}, "the audit log did not pass verification", "")
	return err
}

// VerdictError returns the error with which a command exits after it has printed a verdict.
func VerdictError(v verdict.Verdict, requireComplete bool) error {
	switch {
	case v.State == verdict.Verified:
		return nil
	case v.State != verdict.Incomplete:
		return cli.Invalid("pim-ssh audit verify", "the result failed verification")
	case requireComplete:
		return cli.Invalid("", "the result is incomplete, and --require-complete was given")
	case ShownState(v) == StillOpen:
		return nil
	}
	return cli.ErrIncomplete
}

// DescribeBasis describes the audit log that a result was computed from: its size, the brokers that signed it, and any
// brokers whose search index was used.
func DescribeBasis(b reader.Basis) string {
	text := fmt.Sprintf("an audit log of %s signed by %s", text.Count(int(b.Size), "event"), strings.Join(b.Brokers, ", "))
	if len(b.Indexes) > 0 {
		text += ", searched with the index of " + strings.Join(b.Indexes, ", ")
	}
	return text
}

// PrintLogResult prints the result of verifying one broker's audit log, or the archive.
func PrintLogResult(env *cli.Env, v reader.Result) error {
	if v.IsArchive && !env.JSON() && v.Sound {
		env.Term.Result("%s: %s: %d events in %s", v.Record, VerdictCell(verdict.Verified), v.Events, text.Count(v.Periods, "period"))
		return nil
	}
	if !v.IsArchive { // Print these warnings only for a broker's audit log. For the archive, they would be repeats.
		warnOfHistory(env, v)
	}
	if env.JSON() {
		return env.Term.JSON(v)
	}

	if v.Sound {
		part := ""
		if v.From > 0 {
			part = fmt.Sprintf(" from event %d onwards (earlier events were not checked)", v.From)
		}
		env.Term.Result("%s: %s%s: %d events, root %s, signed by %s", v.Record, VerdictCell(verdict.Verified), part, v.Events, v.Root, v.SignedBy)
		messages := text.Count(int(v.Statements), "signed message") + " verified"
		if v.ByPasskey > 0 {
			messages += fmt.Sprintf(", %d by passkey", v.ByPasskey)
		}
		if v.Refused == 0 {
			messages += ", none refused by the brokers"
		}
		env.Term.Info("  %s; %s recomputed", messages, text.Count(int(v.Grants), "grant"))
		if v.Refused > 0 {
			env.Term.Info("  the log also shows %s that the brokers refused; this is not a verification failure",
				text.Count(int(v.Refused), "signed message"))
		}
		return nil
	}
	env.Term.Result("%s: %s", v.Record, VerdictCell(verdict.Failed))
	return nil
}

func warnOfHistory(env *cli.Env, v reader.Result) {
	for _, complaint := range v.Complaints {
		env.Term.Warn("host %s reported (event %d) that it rejected a broker's audit log: %s", complaint.Host,
			complaint.Index, complaint.Why)
	}
	for _, restored := range v.Epochs {
		env.Term.Warn("%s", reader.DescribeRestore(restored))
	}
}
