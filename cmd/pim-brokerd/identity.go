package main

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"filippo.io/age"
	"filippo.io/age/agessh"

	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// identity is the content of a broker's identity file. An ML-DSA key cannot decrypt, so an age key follows it in the
// file. The two are thus always copied and replaced together.
type identity struct {
	private crypto.Signer
	public  statement.Key
	unseal  age.Identity     // decrypts TOTP secrets and restore files
	seal    policy.Recipient // the public half of unseal; empty for an Ed25519 identity
}

// readIdentity reads an identity file that nobody but its owner can read.
func readIdentity(path string) (id identity, err error) {
	if id.public, err = openPublic(path); err != nil {
		return id, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return id, err
	}
	if id.private, err = statement.ParsePrivateKey(text); err != nil {
		return id, fmt.Errorf("%s: %w", path, err)
	}
	if private, isOld := id.private.(ed25519.PrivateKey); isOld {
		id.unseal, err = agessh.NewEd25519Identity(private)
		return id, err
	}

	_, trailer := pem.Decode(text)
	found, err := age.ParseIdentities(bytes.NewReader(trailer))
	if err != nil || !id.public.Is(statement.MLDSA44) {
		return id, fmt.Errorf("%s: a broker's identity must be an Ed25519 key, or an ML-DSA-44 key followed by an age key", path)
	}
	id.unseal = found[0]
	id.seal = policy.Recipient(agekey.PublicKey(found[0]))
	return id, nil
}

// formerSeals reads this broker's earlier identities from the files identity.former*, because TOTP seeds may still be
// encrypted to them. An invalid file is logged and skipped.
func (m *member) formerSeals() (keys []age.Identity) {
	names, _ := fs.Glob(os.DirFS(m.config.Dir), identityFile+".former*") // the pattern is well formed
	for _, name := range names {
		former, err := readIdentity(filepath.Join(m.config.Dir, name))
		if err != nil {
			m.log.Error("CODES: cannot read a former identity key; ignoring it", "file", name, "error", err)
			continue
		}
		keys = append(keys, former.unseal)
	}
	return keys
}
