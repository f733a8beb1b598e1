package audit

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

var exportFormats = []string{"jsonl", "csv", "ocsf"}

func exportCommand(env *cli.Env, dir *string) *cobra.Command {
	var flags auditlog.SelectionFlags
	var format string
	cmd := &cobra.Command{
		Use:   "export",
		Short: "export events for a spreadsheet, a script or a SIEM",
		Example: `  pim-ssh audit export --since 2026-12-01 --user alice --out alice.csv
  pim-ssh audit export --since 7d --format ocsf --out events.jsonl`,
		Args: cli.NoArgs("pim-ssh audit export --out FILE"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			format := formatOfOutFile(cmd, format, "csv")
			if !slices.Contains(exportFormats, format) {
				return cli.Usage("--format jsonl, csv or ocsf", "unknown format %q", format)
			}
			s, err := flags.Open(cmd.Context(), env, *dir)
			if err == nil {
				err = cmp.Or(export(s, format, &env.Results), checkCoverage(env, s))
			}
			return auditlog.PrintFailure(env, err, nil)
		},
	}

	flags.Add(cmd)
	cmd.Flags().StringVar(&format, "format", "jsonl", "the output `FORMAT`: jsonl, csv or ocsf; --out FILE.csv implies csv")
	// Fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(exportFormats, cobra.ShellCompDirectiveNoFileComp))
	cli.RedirectFlag(cmd, env)
	return cmd
}

func export(s *reader.Selection, format string, to io.Writer) error {
	buffered := bufio.NewWriterSize(to, 64<<10)
	cells := csv.NewWriter(buffered)
	lines := term.New(buffered, io.Discard, term.Options{})
	if format == "csv" {
		_ = cells.Write(summary.CSVHeader()) // Flush returns the error
	}

	err := s.EachUnique(func(_ event.Event, row summary.Event) error {
		switch format {
		case "csv":
			row.What += row.ByPasskey()
			if row.SignIn != nil { // Append the SSO details to the text, because a new CSV column would break compatibility.
				row.What += " (" + row.SignIn.Text() + ")"
			}
			row.What = text.Printable(row.What)
			row.Why = text.Printable(row.Why)
			row.Ticket = text.Printable(row.Ticket)
			return cells.Write(row.CSV())
		case "ocsf":
			return lines.JSON(row.AsOCSF())
		default:
			return lines.JSON(row)
		}
	})

	cells.Flush()
	return cmp.Or(err, buffered.Flush())
}
