package main

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/statement"
)

// invitationFile is the file that `pim-brokerd setup` creates to mark a broker that is waiting for its first policy. It
// is removed before the broker starts serving. So as long as it exists, the broker's data has never been used.
const invitationFile = "invitation"

// invitation is the content of invitationFile. It lets the broker verify the join code that `pim-brokerd setup` last
// printed, but does not contain the code or any other secret.
type invitation struct {
	Verifier statement.Hash `json:"verifier"`
	Expires  statement.Time `json:"expires"`
	Address  string         `json:"address,omitzero"`
}

func isInvited(dir string) bool {
	return !filecheck.IsMissing(filepath.Join(dir, invitationFile))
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

// invitedAddress returns the --address that was passed to the last `pim-brokerd setup`. It returns "" if the broker is
// not waiting for its first policy.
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
