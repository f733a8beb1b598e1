package main

import (
	"fmt"
	"io"
	"os"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/cmd/internal/program"
)

// checkConfig is `pim-hostd check-config FILE`. It validates a host.yaml as the agent does, but more strictly. A
// missing file is an error, and there is no fallback to the last valid copy. It also checks settings, such as the
// broker's address, that the agent does not validate until it uses them.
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

// checkInstalledConfig validates this host's own host.yaml. Unlike checkConfig, it accepts a missing file.
func checkInstalledConfig(w io.Writer, path string) error {
	if filecheck.IsMissing(path) {
		fmt.Fprintln(w, path, "does not exist, so the default settings apply")
		return nil
	}
	return checkConfig(w, path)
}
