//go:build root

package recorder

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/pam/hosttest/mounttest"
)

func TestRecorderThatCannotChangeItsAccountDoesNotStart(t *testing.T) {
	if !mounttest.InNamespace(t) { // for a process of its own
		return
	}
	must(t, syscall.Setresuid(1, 1, 1))
	if _, err := joinSudo(options{}, os.Getpid()); !strings.Contains(fmt.Sprint(err), "cannot switch to the account") {
		t.Error(err)
	}
}
