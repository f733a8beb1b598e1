package main

import (
	"testing"

	"pim-ssh/cmd/internal/hinttest"
)

func TestEverySuggestedCommandInHintsIsDocumentedInHelp(t *testing.T) {
	hinttest.CheckDaemon(t, commandLine())
}
