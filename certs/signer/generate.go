package signer

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// Generate creates a new key file at path, which must not exist. The key has no passphrase and is readable only by its
// owner. The trailer is written after it. Generate returns the public key after syncing the file and its directory.
func Generate(rand io.Reader, keyType statement.KeyType, path, comment, trailer string) (statement.Key, error) {
	private, key, err := keyType.NewKey(rand)
	if err != nil {
		return "", fmt.Errorf("new key %s: %w", path, err)
	}
	block := &pem.Block{Type: "PRIVATE KEY"}
	if keyType == statement.MLDSA44 { // OpenSSH has no format for it
		block.Bytes, err = x509.MarshalPKCS8PrivateKey(private)
	} else {
		block, err = ssh.MarshalPrivateKey(private, comment)
	}
	if err != nil {
		return "", fmt.Errorf("new key %s: %w", path, err)
	}
	if err := writeNew(path, append(pem.EncodeToMemory(block), trailer...)); err != nil {
		return "", fmt.Errorf("new key: %w", err)
	}
	return key, nil
}

// writeNew creates and syncs a new file. It fails if path already exists, even as a symlink. If writing fails, it
// removes the new file.
func writeNew(path string, data []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
