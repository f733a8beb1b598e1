package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"pim-ssh/broker/bounded"
	"pim-ssh/broker/yamlfile"
	"pim-ssh/cmd/internal/program"
)

// checkConfig is `pim-hostd check-config FILE`. It applies the agent's checks, but never falls back to the saved copy,
// and a missing file is an error. It also checks the settings that the agent validates only when it uses them.
func checkConfig(w io.Writer, path string) error {
	data, err := bounded.ReadFile(path)
	if err != nil {
		return err
	}
	c, err := parseConfig(path, data)
	if err != nil {
		return err
	}

	for i, e := range c.Exempt {
		if err := e.CheckCommands(); err != nil {
			return fmt.Errorf("%s: exempt %s: %w", yamlfile.Locate(path, data, "exempt", i), e.Account, err)
		}
	}
	if err := program.CheckAddress(c.Broker); err != nil {
		return fmt.Errorf("%s: %w", yamlfile.Locate(path, data, "broker"), err)
	}
	if err = program.CheckAddress(c.Metrics.Listen); err == nil && c.Metrics.Cert == "" {
		err = program.CheckLoopback(c.Metrics.Listen)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", yamlfile.Locate(path, data, "metrics", "listen"), err)
	}

	for _, joined := range yamlfile.JoinedValues(path, data) {
		fmt.Fprintf(os.Stderr, "%s:%d:%d: warning: %s\n", path, joined.Line, joined.Column, joined.Msg)
	}
	fmt.Fprintln(w, path, "is valid")
	return nil
}

// checkInstalledConfig is checkConfig for the host's own file, which is optional.
func checkInstalledConfig(w io.Writer, path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(w, path, "does not exist, so the default settings apply")
		return nil
	}
	return checkConfig(w, path)
}
