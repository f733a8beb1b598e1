// Package bounded reads user-supplied files and standard input with a size limit. If a user passes a disk image, a
// device or an endless pipe, the read fails before it fills the memory.
package bounded

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	// MaxFile is the limit for settings, keys and certificates, in bytes.
	MaxFile = 4 << 20
	// maxSigned is the size limit for a signed policy file, which has every revision. Such files from release 0.4.0 can
	// be hundreds of megabytes.
	maxSigned = 1 << 30
)

// ErrTooLarge is the error for input past the limit.
var ErrTooLarge = errors.New("it exceeds the size limit for this kind of file")

// Read returns all of the input, or ErrTooLarge if it has more than limit bytes.
func Read(from io.Reader, limit int) ([]byte, error) {
	return readRest(nil, from, limit)
}

// readRest is like Read, for input whose first bytes have already been read into head.
func readRest(head []byte, from io.Reader, limit int) ([]byte, error) {
	name := "input"
	var size int64
	if file, is := from.(*os.File); is {
		name = file.Name()
		if info, err := file.Stat(); err == nil {
			size = info.Size()
		}
	}

	if size <= int64(limit) {
		data := bytes.NewBuffer(head)
		data.Grow(int(size) + bytes.MinRead)
		_, err := data.ReadFrom(io.LimitReader(from, int64(limit-len(head))+1))
		if data.Len() <= limit {
			return data.Bytes(), err
		}
	}
	return nil, fmt.Errorf("%s is longer than %d bytes: %w", name, limit, ErrTooLarge)
}

// ReadFile reads a file of at most MaxFile bytes.
func ReadFile(path string) ([]byte, error) { return ReadFileUpTo(path, MaxFile) }

// ReadFileUpTo reads a file of at most limit bytes.
func ReadFileUpTo(path string, limit int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return Read(file, limit)
}

// ReadSigned is like ReadFile, but allows a much larger file if it is a signed policy file or a host token. A file of
// that size could exhaust a small machine's memory, so the higher limit applies only if the start of the file looks
// like signed data.
func ReadSigned(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	head, err := io.ReadAll(io.LimitReader(file, MaxFile))
	if err != nil || len(head) < MaxFile {
		return head, err
	}

	ascii := bytes.ReplaceAll(head, []byte{0}, nil) // drop zero bytes, because PowerShell saves files as UTF-16
	if bytes.Contains(ascii, []byte(`"payload"`)) {
		return readRest(head, file, maxSigned)
	}
	return readRest(head, file, MaxFile)
}

// ReadKeyPair is like tls.LoadX509KeyPair, but limits the files' size. Pass tls.X509KeyPair as the parse function. This
// package cannot import crypto/tls itself, because pim-hostd must not link TLS.
func ReadKeyPair[T any](certFile, keyFile string, parse func(cert, key []byte) (T, error)) (pair T, err error) {
	cert, err := ReadFile(certFile)
	if err != nil {
		return pair, err
	}
	key, err := ReadFile(keyFile)
	if err != nil {
		return pair, err
	}
	return parse(cert, key)
}
