package client

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/go-json-experiment/json"
	"github.com/rogpeppe/go-internal/lockedfile"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// write replaces a file of Config.Dir, which it makes if need be.
func (c *Client) write(name string, data []byte) error {
	path := filepath.Join(c.config.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteNoDirSync(path, data, 0o600)
}

// lock keeps other programs of the same person from changing Config.Dir until unlock is called.
func (c *Client) lock() (unlock func(), err error) {
	dir := c.config.Dir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := lockedfile.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cannot lock %s: %w", dir, err)
	}
	return func() { file.Close() }, nil
}

// writeJSON saves a value as one line of JSON in the client's directory.
func (c *Client) writeJSON(name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return c.write(name, append(data, '\n'))
}

// readJSON decodes a file, and refuses unknown fields.
func readJSON(path string, into any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return statement.DecodeStrict(data, into)
}
