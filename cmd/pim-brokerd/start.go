package main

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
)

// startLine starts the broker, now and at each boot.
const startLine = "systemctl enable --now pim-brokerd"

// checkStart refuses --start together with --dir, because the systemd service takes its data directory from broker.yaml
// and would ignore --dir. Call it before writing anything.
func checkStart(start bool, dir string) error {
	if start && dir != brokerDir {
		return errors.New("--start and --dir cannot be used together; set dir in broker.yaml, then run: " + startLine)
	}
	return nil
}

// startOrHint starts the broker's service if start is set. It returns a message that confirms the start, or says how to
// start it.
func startOrHint(start bool) (string, error) {
	if !start {
		return "next: " + startLine, nil
	}
	words := strings.Fields(startLine)
	if out, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("the broker's data is ready, but %s failed (%w): %s; see: journalctl -u pim-brokerd",
			startLine, err, strings.TrimSpace(string(out)))
	}
	return "pim-brokerd is started and enabled", nil
}
