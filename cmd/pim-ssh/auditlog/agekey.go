package auditlog

import (
	"errors"
	"fmt"
	"os"

	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/policy"
)

// WriteAgeKey creates an age key, and returns its public half. It never replaces a file: recordings or backups may
// depend on the key in it.
func WriteAgeKey(path string) (policy.Recipient, error) {
	identity, err := agekey.New()
	if err != nil {
		return "", err
	}

	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = fmt.Fprintf(file, "# public key: %s\n%s\n", identity.Recipient(), identity)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return "", errors.Join(err, os.Remove(path))
	}
	return policy.Recipient(identity.Recipient().String()), nil
}
