package main

import (
	"testing"

	"pim-ssh/cmd/internal/hinttest"
)

func TestEveryHintIsACommandThatTheHelpTeaches(t *testing.T) { hinttest.CheckDaemon(t, commandLine()) }
