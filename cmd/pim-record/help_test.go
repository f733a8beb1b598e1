//go:build root

package main

import (
	"runtime"
	"testing"
)

func TestHelpAndVersionFlagsPrintExpectedText(t *testing.T) {
	wantOutput(t, newWorkDir(t).command(t, "sh", "-c", "../pim-record --version && ../pim-record --help"),
		"pim-record dev unknown "+runtime.Version()+"\n"+help)
}
