package cli

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/text"
)

// Format is how results are printed.
type Format string

// The output formats. An empty Format means Text.
const (
	Text Format = "text"
	JSON Format = "json"
)

// FormatFlags adds --json and -o, which every command takes.
func FormatFlags(flags *pflag.FlagSet, env *Env) {
	flags.BoolFunc("json", "print results as JSON; a list has one object per line", func(value string) error {
		wanted, err := strconv.ParseBool(value)
		if wanted {
			env.Format = JSON
		}
		return err
	})
	flags.VarP(formatFlag{&env.Format}, "output", "o", "the format of results")
}

// RedirectFlag adds --out to a command that prints its results. The file is replaced only if the command writes its whole
// answer. Call it after setting RunE.
func RedirectFlag(cmd *cobra.Command, env *Env) {
	path := cmd.Flags().String("out", "", "write to `FILE` instead of standard output")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *path == "" || *path == "-" {
			return run(cmd, args)
		}
		return env.redirect(*path, func() error { return run(cmd, args) })
	}
}

// privateKey matches the private keys of ssh, TLS and age.
var privateKey = text.LazyRegexp(`(?m)^(-----BEGIN [A-Z ]*PRIVATE KEY-----|AGE-SECRET-KEY-|AGE-PLUGIN-)`)

// CheckOut returns an error if --out would overwrite a private key, which may be the only copy. The mistake is easy to
// make, because commands that take a key file also take --out.
func CheckOut(cmd *cobra.Command) error {
	const longestKeyFile = 64 << 10
	out := cmd.Flags().Lookup("out")
	if out == nil {
		return nil
	}
	path := out.Value.String()
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	if data, err := bounded.ReadFileUpTo(path, longestKeyFile); err == nil && privateKey().Match(data) {
		return Usage("choose another name with --out", "%s already exists and contains a private key", path)
	}
	return nil
}

func (e *Env) redirect(path string, run func() error) error {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return Invalid("leave out --out, and redirect the output with >", "%s is not a regular file", path)
	}

	stdout := e.Stdout
	defer func() {
		e.Stdout = stdout
		e.OpenTerminal()
	}()

	var outcome error
	err := atomicfile.WriteStream(path, 0o600, func(file *os.File) error {
		e.Stdout = file
		e.OpenTerminal()
		outcome = run()
		if outcome != nil && !errors.Is(outcome, ErrIncomplete) {
			return outcome
		}
		return e.Results.Err()
	})
	switch {
	case err == nil || (outcome != nil && !errors.Is(outcome, ErrIncomplete)):
		return outcome
	case e.Stdout == stdout: // the temporary file was not created
		return Invalid("choose a directory that you can write to", "cannot write %s: %v", path, errors.Unwrap(err))
	}
	return fmt.Errorf("writing %s: %w", path, err)
}

// formatFlag is the value of -o.
type formatFlag struct{ format *Format }

func (f formatFlag) Set(name string) error {
	if Format(name) != JSON && Format(name) != Text {
		return errors.New("the formats are text and json")
	}
	*f.format = Format(name)
	return nil
}

func (formatFlag) String() string { return "" }

func (formatFlag) Type() string { return "text|json" }
