package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"

	"pim-ssh/broker/yamlfile"
)

// checkConfig is `pim-hostd check-config FILE`. It applies the agent's checks, but never falls back to the saved copy,
// and a missing file is an error. It also checks the metrics address, which the agent checks only when it starts to
// listen.
func checkConfig(w io.Writer, path string) error {
	data, err := readConfigFile(path)
	if err != nil {
		return err
	}
	c, err := parseConfig(path, data)
	if err != nil {
		return err
	}
	if _, _, err := net.SplitHostPort(c.Metrics.Listen); err != nil && c.Metrics.Listen != "" {
		return fmt.Errorf("%s: invalid address %.80q: expected HOST:PORT",
			yamlfile.Locate(path, data, "metrics", "listen"), c.Metrics.Listen)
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
