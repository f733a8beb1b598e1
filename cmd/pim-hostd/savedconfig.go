package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"sync"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/bounded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/yamlfile"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/system"
)

// lastConfig is the last valid copy of host.yaml. enforce and the agent's checks update it.
const lastConfig = agentDirPath + "/host.yaml"

// currentConfig reads host.yaml. If that fails, it returns the last valid copy together with the error, because a
// mistake must neither stop the agent nor remove an exemption.
func currentConfig(path, last string) (c config, why error) {
	c, why = readConfig(path)
	if why == nil {
		return c, nil
	}
	c, err := readSavedConfig(last)
	if errors.Is(err, fs.ErrNotExist) {
		// There is no saved copy after an upgrade from release 0.1.0. That release may have accepted this host.yaml, so
		// parse the file again with the more lenient rules.
		c, _ = readSavedConfig(path)
	}
	return c, why
}

// readSavedConfig reads the saved copy of host.yaml leniently. An earlier release may have saved a file that this one
// refuses, such as one with a second YAML document. The copy must keep its meaning, or an upgrade would remove the
// host's exemptions and its route to the brokers.
func readSavedConfig(last string) (config, error) {
	data, err := bounded.ReadFile(last)
	if err != nil {
		return config{}, err
	}
	var w configYAML
	if err := yamlfile.DecodeSaved(last, data, &w); err != nil {
		return config{}, err
	}
	return w.config(last, data)
}

// warnOfFallback warns that the saved copy is in use because of a mistake in host.yaml.
func warnOfFallback(warn io.Writer, why error) {
	fmt.Fprintf(warn, "pim-hostd: %v; the last valid version of the file stays in effect\n", why)
}

// saveConfig updates the saved copy of host.yaml, or removes the copy if host.yaml no longer exists.
func saveConfig(path, last string) error {
	text, err := bounded.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return atomicfile.RemoveNoSync(last)
	}
	if err != nil {
		return err
	}
	return enforce.WriteFile(last, string(text), 0o600)
}

// exemptions are the accounts and keys that host.yaml exempts. The file is read again when it changes.
type exemptions struct {
	path, last string
	log        *slog.Logger
	mu         sync.Mutex
	seen       system.FileState
	accounts   []statement.Account
	keys       []policy.ExemptKey
	accepted   []string
}

func newExemptions(path, last string, log *slog.Logger) *exemptions {
	e := &exemptions{path: path, last: last, log: log}
	e.read()
	return e
}

func (e *exemptions) now() []statement.Account {
	e.mu.Lock()
	defer e.mu.Unlock()
	if system.StateOf(e.path) != e.seen {
		e.read()
	}
	return e.accounts
}

func (e *exemptions) keysNow() []policy.ExemptKey {
	e.mu.Lock()
	defer e.mu.Unlock()
	if system.StateOf(e.path) != e.seen {
		e.read()
	}
	return e.keys
}

// accepts reports whether host.yaml accepts a finding. It uses the version of the file that e.now or e.keysNow last
// read.
func (e *exemptions) accepts(f finding.Finding) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Contains(e.accepted, f.Name())
}

// read loads the exemptions from host.yaml, and keeps the previous ones if that fails. The caller holds mu, or has not
// shared e yet.
func (e *exemptions) read() {
	first := e.accounts == nil
	e.seen = system.StateOf(e.path)
	c, why := readConfig(e.path)
	if why != nil {
		e.log.Error("cannot read host.yaml; its last valid version stays in effect", "error", why)
		if !first {
			// Keep the exemptions that are in memory. Reading the saved copy of host.yaml could block on a hung disk,
			// and a login may be waiting.
			return
		}
		c, _ = currentConfig(e.path, e.last)
	}

	e.accounts = []statement.Account{}
	e.keys = c.ExemptKeys
	e.accepted = c.Accept
	for _, exempt := range c.Exempt {
		e.accounts = append(e.accounts, exempt.Account)
	}
}
