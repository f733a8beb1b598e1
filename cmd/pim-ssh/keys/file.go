package keys

import (
	"context"
	"errors"
	"io"
	"runtime"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/term"
)

// File is a private key in a file. It asks for the passphrase at the first signature, not before.
type File struct {
	Path string // path of the private key
	Key  statement.Key

	term   *term.Terminal
	ctx    func() context.Context
	public ssh.PublicKey
	signer ssh.AlgorithmSigner // nil before the first signature
}

// OpenFile reads a public key from its .pub file, or else from the private key file. The path may name either file.
func OpenFile(ctx context.Context, terminal *term.Terminal, path string) (*File, error) {
	f := &File{Path: strings.TrimSuffix(path, ".pub"), term: terminal, ctx: func() context.Context { return ctx }}
	for _, candidate := range []string{f.Path + ".pub", path} {
		data, err := bounded.ReadFile(candidate)
		if err != nil {
			continue
		}
		if public, _, _, _, err := ssh.ParseAuthorizedKey(data); err == nil {
			return f.withPublic(public)
		}
		if name, _, isKey := strings.Cut(string(data), " AAAA"); isKey && statement.CheckKeyType(name) != nil {
			return nil, broker.Refusef(broker.Invalid, "--key FILE, with another key", "%s: %w", candidate, statement.CheckKeyType(name))
		}
	}

	data, err := bounded.ReadFile(f.Path)
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "--key FILE, with a file that you can read", "cannot read the key: %w", err)
	}
	signer, err := ssh.ParsePrivateKey(data)
	var locked *ssh.PassphraseMissingError
	switch {
	case err == nil:
		return f.withPublic(signer.PublicKey())
	case errors.As(err, &locked) && locked.PublicKey != nil:
		return f.withPublic(locked.PublicKey)
	}
	return nil, broker.Refusef(broker.Invalid, "ssh-add "+f.Path, "key %s: %w", f.Path, err)
}

func (f *File) withPublic(public ssh.PublicKey) (*File, error) {
	var err error
	f.public = public
	f.Key, err = statement.KeyOf(public)
	return f, err
}

// Interactive marks a signer that may ask for a passphrase.
func (f *File) Interactive() {}

// PublicKey returns the public half, which needs no passphrase.
func (f *File) PublicKey() ssh.PublicKey { return f.public }

// Sign signs with the algorithm that fits the key.
func (f *File) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	return f.SignWithAlgorithm(random, data, "")
}

// SignWithAlgorithm decrypts the key if that has not happened yet, and signs.
func (f *File) SignWithAlgorithm(random io.Reader, data []byte, algorithm string) (*ssh.Signature, error) {
	if f.signer == nil {
		if err := f.decrypt(); err != nil {
			return nil, err
		}
	}
	return f.signer.SignWithAlgorithm(random, data, algorithm)
}

func (f *File) decrypt() error {
	data, err := bounded.ReadFile(f.Path)
	if err != nil {
		return broker.Refusef(broker.Invalid, Hint, "cannot read the key: %w", err)
	}

	signer, err := ssh.ParsePrivateKey(data)
	if _, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok {
		signer, err = f.askPassphrase(data)
	}
	if err != nil {
		return err
	}

	algorithmic, fits := signer.(ssh.AlgorithmSigner)
	if !fits || string(signer.PublicKey().Marshal()) != string(f.public.Marshal()) {
		return broker.Refusef(broker.Invalid, Hint, "key %s does not match its .pub file, or cannot be used for signing",
			f.Path)
	}
	f.signer = algorithmic
	return nil
}

func (f *File) askPassphrase(data []byte) (ssh.Signer, error) {
	if runtime.GOOS == "darwin" {
		f.term.Info("if your keychain has the passphrase, load the key with: /usr/bin/ssh-add --apple-load-keychain")
	}
	passphrase, err := f.term.Passphrase(f.ctx(), "passphrase for "+f.Path)
	if errors.Is(err, term.ErrNoInput) {
		return nil, broker.Refusef(broker.Invalid, "ssh-add "+f.Path+"; a job from cron also needs your SSH_AUTH_SOCK, or a key without a passphrase",
			"key %s requires a passphrase: %w", f.Path, err)
	}
	if err != nil {
		return nil, err
	}

	signer, err := ssh.ParsePrivateKeyWithPassphrase(data, passphrase)
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "try again, or ssh-add "+f.Path, "wrong passphrase for %s",
			f.Path)
	}
	return signer, nil
}
