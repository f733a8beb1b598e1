package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// singleValue wraps a flag that takes one value, so that a second value is an error and does not replace the first.
type singleValue struct {
	pflag.Value
	flags *pflag.FlagSet
	given *string
	// argsBefore is how many positional arguments come before the flag. This helps to detect a reason that the user
	// forgot to quote, as in `--why disk is full`.
	argsBefore int
}

// Set stores the value, unless the flag already has another.
func (v *singleValue) Set(value string) error {
	if v.given != nil && *v.given != value {
		return fmt.Errorf("it takes one value, and already has %q", *v.given)
	}
	v.given = &value
	v.argsBefore = v.flags.NArg()
	return v.Value.Set(value)
}

func wrapSingleValues(cmd *cobra.Command) {
	wrap := func(flag *pflag.Flag) {
		switch flag.Value.(type) {
		case pflag.SliceValue, *singleValue:
		default:
			if flag.NoOptDefVal == "" {
				flag.Value = &singleValue{Value: flag.Value, flags: cmd.Flags()}
			}
		}
	}
	cmd.PersistentFlags().VisitAll(wrap)
	cmd.Flags().VisitAll(wrap)
	for _, child := range cmd.Commands() {
		wrapSingleValues(child)
	}
}

// mayBeEmpty lists the flags for which an empty value cannot widen or redirect a command.
var mayBeEmpty = []string{"--why", "--ticket", "--totp", "user add --role"}

// CheckValues refuses what an unset shell variable leaves behind: an empty first argument, an empty value, or a flag
// that has taken the next flag as its value.
func CheckValues(cmd *cobra.Command, args []string) (err error) {
	if len(args) > 0 && args[0] == "" && cmd.Name() != cobra.ShellCompRequestCmd {
		return Usage(cmd.CommandPath()+" --help", "the first argument is empty; is a shell variable not set?")
	}

	cmd.Flags().Visit(func(flag *pflag.Flag) {
		var values []string
		switch v := flag.Value.(type) {
		case pflag.SliceValue:
			values = v.GetSlice()
		case *singleValue:
			values = []string{*v.given}
		default:
			return
		}

		name := "--" + flag.Name
		isEmpty := len(values) == 0 || slices.Contains(values, "")
		if isEmpty && !slices.Contains(mayBeEmpty, name) && !slices.Contains(mayBeEmpty, CommandWords(cmd)+" "+name) {
			err = Usage("give it a value, or leave out "+name, "%s is empty; is a shell variable not set?", name)
		}
		for _, value := range values {
			if next, isFlag := strings.CutPrefix(value, "--"); isFlag && cmd.Flags().Lookup(next) != nil {
				err = Usage(name+` "…" `+value, "%s has no value: it is followed by the flag %s", name, value)
			}
		}
	})
	return err
}
