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
	// maxSignedStream is that limit for a pipe or device, which must be held in memory before it can be refused.
	maxSignedStream = 64 << 20
)

// ErrTooLarge is the error for input past the limit.
var ErrTooLarge = errors.New("it exceeds the size limit for this kind of file")

// Read returns all of the input, or ErrTooLarge if it has more than limit bytes.
func Read(from io.Reader, limit int) ([]byte, error) {
	name := "input"
	var size int64
	if file, is := from.(*os.File); is {
		name = file.Name()
		if info, err := file.Stat(); err == nil {
			size = info.Size()
		}
	}

	if size <= int64(limit) {
		var data bytes.Buffer
		data.Grow(int(size) + bytes.MinRead)
		_, err := data.ReadFrom(io.LimitReader(from, int64(limit)+1))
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

// ReadSigned is like ReadFile, with the much higher limit that a signed policy file or a host token needs.
func ReadSigned(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
		return ReadFileUpTo(path, maxSigned)
	}
	return ReadFileUpTo(path, maxSignedStream)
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
