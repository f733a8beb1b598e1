package audit

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

func showCommand(env *cli.Env, dir *string) *cobra.Command {
	var requireComplete bool
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "show the full history of one request, and verify its signatures",
		Example: `  pim-ssh audit show r-k7q2
  # A break-glass or console session
  pim-ssh audit show e-1@db1`,
		Args: cli.OneArg("ID", "pim-ssh audit list"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !summary.IsBreakglass(args[0]) {
				if err := client.CheckID(args[0]); err != nil {
					return err
				}
			}

			history, err := readHistory(cmd.Context(), env, *dir, args[0])
			if err != nil {
				return auditlog.PrintFailure(env, err, auditlog.NewJSONPrinter(env, func(v verdict.Verdict) any { return historyJSON{ID: args[0], Verdict: v} }))
			}
			if history.From > 0 && history.Err == nil {
				env.Term.Info("the audit log was verified from event %d onwards, without the archive", history.From)
			}
			if err := cmp.Or(printHistory(env, newHistoryJSON(env, history)), history.Err); err != nil {
				return auditlog.PrintFailure(env, err, nil) // the printed history already includes the verdict
			}
			warnOfUnknownCommands(env, history)
			auditlog.PrintVerdict(env, history.Verdict, "the history of "+history.ID, "--json lists them all")
			return auditlog.VerdictError(history.Verdict, requireComplete)
		},
	}
	auditlog.AddRequireCompleteFlag(cmd, &requireComplete)
	return cmd
}

// readHistory returns the audit log events of the request or session with the given ID. The result's Verdict covers the
// verification of both the audit log and the grant.
func readHistory(ctx context.Context, env *cli.Env, dir, id string) (reader.History, error) {
	_, logs, err := auditlog.OpenLogs(ctx, env, dir)
	if err != nil {
		return reader.History{}, err
	}
	history, err := logs.History(ctx, id)
	if err != nil {
		// If the audit log failed verification, return that error rather than "not found". Such a log cannot prove that
		// the ID does not exist.
		return history, cmp.Or(history.Err, err)
	}
	history.Verdict, err = logs.VerdictOn(ctx, history)
	return history, err
}

func warnOfUnknownCommands(env *cli.Env, history reader.History) {
	var reports []statement.Report
	for _, row := range history.Rows {
		reports = append(reports, row.Report())
	}
	if unknown := summary.UnknownCommands(reports); unknown != "" {
		env.Term.Warn("%s", unknown)
	}
}

// idOf returns the ID of a row. It uses the event's actual position in the audit log, because a forged event may claim
// a different index.
func idOf(e reader.Event, row summary.Event) string {
	if row.Place() > 0 {
		return fmt.Sprintf("%d.%d", e.Index, row.Place())
	}
	return strconv.FormatUint(e.Index, 10)
}

// historyJSON is what `audit show -o json` prints for one request, break-glass session or console session.
type historyJSON struct {
	ID string `json:"id"`
	// Sound is true if the audit log passed verification, from the event index in the From field onwards.
	Sound   bool            `json:"sound"`
	Events  []eventJSON     `json:"events"`
	Verdict verdict.Verdict `json:"verdict"`       // covers both the audit log and the grant
	From    uint64          `json:"from,omitzero"` // index of the first audit log event that was verified
}

type eventJSON struct {
	Index   uint64           `json:"index"`
	At      statement.Time   `json:"at"`
	Kind    broker.EventKind `json:"kind"`
	Who     string           `json:"who"`
	What    string           `json:"what"`
	Why     string           `json:"why"` // the reason, as the user wrote it
	Holds   bool             `json:"holds"`
	Verdict string           `json:"verdict"` // a message that says whether the event's signatures are valid
	SignIn  *summary.SignIn  `json:"sign_in,omitzero"`

	Happened statement.Time   `json:"happened"`
	Person   statement.Person `json:"person,omitzero"` // the user that the event is about
	Passkey  string           `json:"passkey,omitzero"`
	ID       string           `json:"id"`             // the event's index, or INDEX.N for the Nth host report in a batch
	MFA      summary.MFA      `json:"mfa,omitzero"`   // of a request or an approval
	Input    string           `json:"input,omitzero"` // of a request for one command
}

func newHistoryJSON(env *cli.Env, h reader.History) historyJSON {
	history := historyJSON{ID: h.ID, Sound: h.Err == nil, From: h.From, Verdict: h.Verdict}
	for _, row := range h.Rows {
		if !env.JSON() {
			row.What = env.State(summary.ShownWhat(row.Event))
		}
		if row.Request == "" && row.Entry == "" && row.Thread() != "" {
			row.What = strings.Replace(row.What, string(broker.RequestID(h.ID).Stem().Grant()), "it", 1)
		}
		mfa := summary.MFAOf(row.Logged.Event, row.Event)
		mfa.Proven = mfa.Proven && row.Holds
		history.Events = append(history.Events, eventJSON{row.Logged.Index, row.At, row.Kind, row.Actor, row.What + row.CommandNote(),
			summary.Reason(row.Logged.Event), row.Holds, row.Signatures, row.SignIn, row.When(), row.Person, row.Passkey,
			idOf(row.Logged, row.Event), mfa, row.Input})
	}
	return history
}

func printHistory(env *cli.Env, history historyJSON) error {
	if env.JSON() {
		return env.Term.JSON(history)
	}

	card := term.Card{Title: history.ID}
	for _, e := range history.Events {
		signer := []string{e.Verdict}
		if e.SignIn != nil {
			signer = append(signer, e.SignIn.Text())
		}
		if e.MFA.Method != "" {
			signer = append(signer, "MFA: "+e.MFA.String())
		}
		when := fmt.Sprintf("%s %s", env.Instant(e.At), e.Kind)
		if e.Happened != e.At {
			when += ", happened at " + env.Instant(e.Happened)
		}
		tone := term.Faint
		if !e.Holds {
			tone = term.Danger
		}

		card.Fields = append(card.Fields,
			term.NewField("event "+e.ID, when, e.sentence()),
			term.Field{Lines: cli.NonEmpty(e.Why), Quoted: true}, term.Field{Lines: signer, Tone: tone}, requestview.InputField(e.Input))
	}

	env.Term.Card(card)
	return nil
}

func (e eventJSON) sentence() string {
	return summary.Event{Kind: e.Kind, Actor: e.Who, What: e.What, Passkey: e.Passkey}.Sentence()
}
