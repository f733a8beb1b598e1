package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestHelpShowsBooleanFlagWithoutValue(t *testing.T) {
	cmd := &cobra.Command{Use: "try", Short: "try it"}
	new(cobra.Command).AddCommand(cmd)
	cmd.Flags().Bool("yes", false, "do not ask")
	if help := Help(cmd, 0); !strings.HasSuffix(strings.TrimSpace(help), "--yes   do not ask") {
		t.Error(help)
	}
}
