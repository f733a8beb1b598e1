package main

import (
	"crypto/ed25519"
	"io/fs"
	"os"
	"path/filepath"
)

// formerIdentities reads this broker's earlier identity keys from the files identity.former*, because TOTP seeds may
// still be encrypted to them. An invalid file is logged and skipped.
func (m *member) formerIdentities() (keys []ed25519.PrivateKey) {
	names, _ := fs.Glob(os.DirFS(m.config.Dir), identityFile+".former*") // the pattern is well formed
	for _, name := range names {
		key, _, err := readIdentity(filepath.Join(m.config.Dir, name))
		if err != nil {
			m.log.Error("CODES: cannot read a former identity key; ignoring it", "file", name, "error", err)
			continue
		}
		keys = append(keys, key)
	}
	return keys
}
