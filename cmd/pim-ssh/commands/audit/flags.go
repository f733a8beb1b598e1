package audit

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/cmd/pim-ssh/cli"
)

// verdictLine is the last line that --with-verdict adds to a list.
type verdictLine struct {
	Type       string              `json:"type"` // always "verdict"
	Verdict    verdict.Verdict     `json:"verdict"`
	Unenforced []reader.Unenforced `json:"not_enforced,omitempty"`
}

// verdictFlag is the --with-verdict flag. The verdict line is opt-in, because existing scripts treat every line of a
// list as a row.
type verdictFlag bool

// allReasonsHint is the hint that list commands print when they show only some of the problems that verification found.
const allReasonsHint = "--json --with-verdict lists them all"

func (w *verdictFlag) Add(cmd *cobra.Command) {
	cmd.Flags().BoolVar((*bool)(w), "with-verdict", false, "with --json, add a last line that has the overall verdict")
}

func (w verdictFlag) Check(isJSON bool) error {
	if bool(w) && !isJSON {
		return cli.Usage("add --json", "--with-verdict requires JSON output; otherwise the verdict is on standard error")
	}
	return nil
}

// Print prints the verdict line if --with-verdict was given.
func (w verdictFlag) Print(env *cli.Env, v verdict.Verdict, unenforced ...reader.Unenforced) error {
	if !w {
		return nil
	}
	return env.Term.JSON(verdictLine{"verdict", v, unenforced})
}

// formatOfOutFile returns the output format that the --out file's extension implies, such as "csv" for grants.csv. It
// falls back to the format in the "chosen" argument if the user set a format flag, or if the extension is not one of
// formats.
func formatOfOutFile(cmd *cobra.Command, chosen string, formats ...string) string {
	extension := strings.ToLower(strings.TrimPrefix(filepath.Ext(cmd.Flag("out").Value.String()), "."))
	if slices.ContainsFunc([]string{"format", "json", "output"}, cmd.Flags().Changed) || !slices.Contains(formats, extension) {
		return chosen
	}
	return extension
}
