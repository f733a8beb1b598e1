package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/finding"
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
		// Release 0.1.0 did not save a copy of host.yaml, so there is none just after an upgrade. That release may have
		// accepted the file that was just rejected, so parse host.yaml itself with the lenient rules for saved copies.
		c, _ = readSavedConfig(path)
	}
	return c, why
}

// readSavedConfig reads the last valid copy of host.yaml, with more lenient rules than readConfig. The copy may come
// from an earlier release that accepted more, such as a second YAML document in the file. If the copy were rejected or
// read differently, an upgrade would remove the host's exemptions and its settings for reaching the brokers.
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

// withFallback adds to a mistake in host.yaml that the saved copy is in use.
func withFallback(why error) error {
	return fmt.Errorf("%w; the last valid version of the file stays in effect", why)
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

// accepts reports whether a finding is in the "accept" list of host.yaml. It does not check whether the file has
// changed; only the now and keysNow methods reload it.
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
			// Keep the exemptions that are in memory, instead of loading the last valid copy of host.yaml. That read
			// could block on a hung disk, and hold up a login that is waiting for this call.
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
