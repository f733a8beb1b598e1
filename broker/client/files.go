package client

import (
	"encoding/json/v2"
	"os"
	"path/filepath"

	"github.com/rogpeppe/go-internal/lockedfile"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// write atomically replaces a file in Config.Dir, and creates the directory if necessary.
func (c *Client) write(name string, data []byte) error {
	path := filepath.Join(c.config.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.WriteNoDirSync(path, data, 0o600)
}

// lock keeps the user's other programs from changing Config.Dir until unlock is called. If locking fails, it continues
// without the lock, because saving nothing would be worse.
func (c *Client) lock() (unlock func()) {
	_ = os.MkdirAll(c.config.Dir, 0o700) // if this fails, the caller's write will report the error
	path := filepath.Join(c.config.Dir, "lock")
	file, err := lockedfile.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	atomicfile.Created(path)
	if err != nil {
		return func() {}
	}
	return func() { file.Close() }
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
