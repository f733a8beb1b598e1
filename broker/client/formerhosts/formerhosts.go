// Package formerhosts keeps what a client verified about hosts that an operator has removed. A removed host goes on
// refusing access, so custodians still need its addresses and SSH keys, and users need to be told why it is gone.
//
// It verifies nothing itself, and nothing in it makes a machine a host again. It has only this file.
package formerhosts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// file is in the client's state directory.
const file = "hosts-former"

// Host is a removed machine. If the client never saw it enrolled, it has only the fields of the removal.
type Host struct {
	Identity statement.Key    `json:"identity"`
	By       statement.Person `json:"by"`
	At       statement.Time   `json:"at"`
	Why      string           `json:"why"`
	Revision uint64           `json:"revision"` // of the policy at the removal; the machine learns of no later one

	Pool      statement.PoolName `json:"pool,omitzero"`
	Labels    map[string]string  `json:"labels,omitempty"`
	Addresses []string           `json:"addresses,omitempty"`
	Keys      []statement.Key    `json:"keys,omitempty"` // of its sshd
}

// Hosts has, for each name, the machine that was removed last.
type Hosts map[statement.HostName]Host

// Read returns the hosts saved in a state directory. The result is never nil, even with an error.
func Read(dir string) (Hosts, error) {
	path := filepath.Join(dir, file)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Hosts{}, nil
	}
	var all Hosts
	if err == nil {
		err = json.Unmarshal(data, &all)
	}
	if err != nil {
		return Hosts{}, fmt.Errorf("cannot read the removed hosts in %s: %w", path, err)
	}
	if all == nil {
		all = Hosts{}
	}
	return all, nil
}

// Write replaces the hosts saved in a state directory.
func (all Hosts) Write(dir string) error {
	data, err := json.Marshal(all, json.Deterministic(true))
	if err != nil {
		return err
	}
	return atomicfile.WriteNoDirSync(filepath.Join(dir, file), data, 0o600)
}
