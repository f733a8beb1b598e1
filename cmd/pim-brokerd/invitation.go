package main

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

// invitationFile marks a broker that pim-brokerd setup has prepared and that has no policy yet. The file is removed
// before the broker starts serving, so while it exists the broker's data is unused.
const invitationFile = "invitation"

// invitation holds what a broker needs to verify the last join code that setup printed. It contains no secret.
type invitation struct {
	Verifier statement.Hash `json:"verifier"`
	Expires  statement.Time `json:"expires"`
	Address  string         `json:"address,omitzero"`
}

func isInvited(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, invitationFile))
	return !errors.Is(err, fs.ErrNotExist)
}

func readInvitation(dir string) (invitation, error) {
	var i invitation
	data, err := os.ReadFile(filepath.Join(dir, invitationFile))
	if err == nil {
		err = statement.DecodeStrict(data, &i)
	}
	if err != nil {
		return i, fmt.Errorf("cannot read the broker's invitation: %w; run pim-brokerd setup again", err)
	}
	return i, nil
}

// invitedAddress returns the address that the last setup gave a waiting broker, or "".
func invitedAddress(dir string) string {
	i, _ := readInvitation(dir)
	return i.Address
}

func (i invitation) write(dir string) error {
	data, err := json.Marshal(i)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, invitationFile), append(data, '\n'), 0o600)
}

// endInvitation invalidates the join code. A broker that is waiting for its first policy notices this and starts.
func endInvitation(dir string) error { return atomicfile.Remove(filepath.Join(dir, invitationFile)) }
