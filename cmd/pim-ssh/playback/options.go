package playback

import (
	"math"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

// maxSearch is the maximum length of the search text, in bytes.
const maxSearch = 256

// Options say what to show, and how. Without List, Text, Cast or Search, recordings play on the terminal.
type Options struct {
	Identities       []age.Identity
	Recording        string // a prefix of a recording's ID, or a session name
	List, Text, Cast bool
	Search           string
	Speed            float64 // playback speed factor; 0 means the original speed
	Idle             time.Duration
	RequireComplete  bool

	identityFiles []string
	question      summary.Question
	// errNoKey is set if the user gave no decryption key, and did not use --list. The error is held back until a
	// recording actually has to be decrypted.
	errNoKey error
}

// AddFlags adds the flags that set the options to a command.
func (o *Options) AddFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVarP(&o.identityFiles, "identity", "i", nil, "a `FILE` with a recipient's age secret key; can "+
		"be repeated")
	flags.BoolVar(&o.List, "list", false, "verify and list the recordings; requires no key")
	flags.StringVar(&o.Recording, "recording", "", "only the recording with this `ID` or prefix, or that of a "+
		"session such as s-3")
	flags.BoolVar(&o.Text, "text", false, "print plain lines for grep (the default when output is not a terminal)")
	flags.BoolVar(&o.Cast, "cast", false, "print asciicast v2, for asciinema")
	flags.StringVar(&o.Search, "search", "", "list the lines that contain this `TEXT`, ignoring case")
	flags.Float64Var(&o.Speed, "speed", 1, "multiply the playback speed by this `FACTOR`")
	flags.DurationVar(&o.Idle, "idle", 2*time.Second, "shorten pauses to this `DURATION`")
	auditlog.AddRequireCompleteFlag(cmd, &o.RequireComplete)
}

// Prepare validates the flags and reads the decryption keys. q says what the user asked to play; only its time range
// and its ID field are used.
func (o *Options) Prepare(cmd *cobra.Command, env *cli.Env, q summary.Question) (err error) {
	searches := cmd.Flags().Changed("search")
	views := lists.Without([]bool{o.List, o.Text, o.Cast, searches}, false)
	switch {
	case len(views) > 1:
		return cli.Usage(cmd.CommandPath()+" --help", "use only one of --list, --text, --cast and --search")
	case o.Cast && env.JSON():
		return cli.Usage("omit --json", "--cast has its own output format")
	case searches && checkSearch(o.Search) != nil:
		return checkSearch(o.Search)
	case !(o.Speed >= 0.01) || math.IsInf(o.Speed, 0):
		return cli.Usage("--speed 2", "--speed must be a number of at least 0.01")
	case o.Idle < 0:
		return cli.Usage("--idle 1s", "--idle cannot be negative")
	}

	if len(o.identityFiles) == 0 && !o.List {
		o.errNoKey = cli.Usage(cmd.CommandPath()+" --help", "recordings are encrypted: specify a recipient's key with "+
			"--identity, or use --list")
	}
	o.question = q
	o.Identities, err = ReadIdentities(cmd.Context(), env, o.identityFiles)
	return err
}

func (o Options) picks(rec *accesscheck.Recording) bool {
	return (rec.Session == o.Recording || strings.HasPrefix(string(rec.ID), o.Recording)) && rec.Overlaps(o.question.Since, o.question.Until)
}
