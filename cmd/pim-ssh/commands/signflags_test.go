package commands

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Any command that signs can print a hint that names --key.
func TestEveryCommandAcceptsKeyFlag(t *testing.T) {
	eachCommand(Tree(testEnv()), func(cmd *cobra.Command) {
		if cmd.Flag("key") == nil {
			t.Errorf("%s has no --key", cmd.CommandPath())
		}
	})
}

func TestCommandsThatSignARevisionShareTheirFlags(t *testing.T) {
	editNoFile := []string{"policy sign", "policy propose", "policy renew", "policy approve"}
	signNothing := []string{"policy test", "policy prune"}
	found := 0
	eachCommand(Tree(testEnv()), func(cmd *cobra.Command) {
		words := strings.TrimPrefix(cmd.CommandPath(), "pim-ssh ")
		wanted := []string{"yes", "key", "allow-unreadable"}
		switch {
		case slices.Contains(editNoFile, words):
		case slices.Contains(signNothing, words), cmd.Flag("policy") == nil && cmd.Flag("allow-unreadable") == nil:
			return
		default:
			wanted = append(wanted, "policy")
		}
		found++
		for _, name := range wanted {
			if cmd.Flag(name) == nil {
				t.Errorf("%s has no --%s", words, name)
			}
		}
	})
	if found < 15 {
		t.Errorf("only %d commands sign a revision", found)
	}
}
