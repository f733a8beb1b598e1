package commands

import (
	"testing"

	"pim-ssh/cmd/pim-ssh/cli"
)

func TestSuggestedCommandsIncludeActiveProfileFlag(t *testing.T) {
	env := &cli.Env{Profile: "staging"}
	for _, cmd := range Tree(testEnv()).Commands() {
		if !cmd.IsAvailableCommand() || cmd.Name() == "sudo" {
			continue
		}
		want := "run pim-ssh --profile staging " + cmd.Name()
		if got := env.InProfile("run pim-ssh " + cmd.Name()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, text := range []string{"pim-ssh sudo id", "pim-ssh does not", "pim-ssh hosts", "pim-ssh --profile lab status"} {
		if got := env.InProfile(text); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}
