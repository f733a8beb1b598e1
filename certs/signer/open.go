package signer

import (
	"crypto/mldsa"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/statement"
)

// maxFile is the size limit for a private key file, in bytes. An 8192-bit RSA key takes 7 KiB.
const maxFile = 16 << 10

// Open returns a signer for a private key. The argument is a file path, or "agent:SOCKET#SHA256:FINGERPRINT" for a key
// in an ssh-agent. Key types that signed messages do not accept (DSA, RSA below 3072 bits) are refused.
//
// A file must be a key in OpenSSH's format or PKCS #8, without a passphrase, readable only by its owner. It is read once. An ssh-agent is
// contacted now, to check that it has the key, and again for every signature.
func Open(place string) (ssh.Signer, error) {
	if rest, ok := strings.CutPrefix(place, "agent:"); ok {
		socket, fingerprint, ok := strings.Cut(rest, "#")
		if !ok || socket == "" || !strings.HasPrefix(fingerprint, "SHA256:") {
			return nil, fmt.Errorf("private key %q: expected agent:SOCKET#SHA256:FINGERPRINT (ssh-add -l shows the "+
				"fingerprint)", place)
		}
		return openAgent(socket, fingerprint)
	}
	return openFile(place)
}

func openFile(path string) (ssh.Signer, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("private key: %w", err)
	}
	defer file.Close()

	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, fmt.Errorf("private key: %w", err)
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("private key %s: not a regular file", path)
	case info.Mode().Perm()&0o077 != 0:
		return nil, fmt.Errorf("private key %s: mode %04o lets others read it: chmod 600 %s", path, info.Mode().Perm(),
			path)
	}

	text, err := bounded.Read(file, maxFile)
	if err != nil {
		return nil, fmt.Errorf("private key: %w", err)
	}
	return parse(path, text)
}

func parse(path string, text []byte) (ssh.Signer, error) {
	s, err := ssh.ParsePrivateKey(text)
	if _, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok {
		return nil, fmt.Errorf("private key %s: has a passphrase: load it into an ssh-agent and write agent:SOCKET#SHA256:FINGERPRINT", path)
	}
	if err != nil {
		return nil, fmt.Errorf("private key %s: %w", path, err)
	}
	if _, err := statement.KeyOf(s.PublicKey()); err != nil {
		return nil, fmt.Errorf("private key %s: %w", path, err)
	}
	raw, _ := ssh.ParseRawPrivateKey(text) // it has just been parsed
	if private, is := raw.(*mldsa.PrivateKey); is {
		return seeded{s, private}, nil
	}
	if s.PublicKey().Type() == ssh.KeyAlgoECDSA384 {
		return p384File{s}, nil
	}
	return s, nil
}

// p384File is a key whose signatures are slow to verify and, unlike an ssh-agent's, need no check.
type p384File struct{ ssh.Signer }

// seeded is an ML-DSA key that can also sign for witnesses; see logtree.SignForWitnesses.
type seeded struct {
	ssh.Signer
	private *mldsa.PrivateKey
}

// Seed returns the key's secret.
func (s seeded) Seed() []byte { return s.private.Bytes() }
