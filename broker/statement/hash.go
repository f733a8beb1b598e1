package statement

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

// Hash is a sha256. In JSON and text it is 64 lower-case hex digits. All zeros means "none".
type Hash [sha256.Size]byte

const hexDigits = digits + "abcdef"

// HashOf returns the sha256 of b.
func HashOf(b []byte) Hash { return sha256.Sum256(b) }

// ParseHash reads 64 lower-case hex digits.
func ParseHash(s string) (Hash, error) {
	var h Hash
	if len(s) == 2*len(h) {
		_, err := hex.Decode(h[:], []byte(s))
		if err == nil && !strings.ContainsAny(s, "ABCDEF") {
			return h, nil
		}
	}
	return Hash{}, fmt.Errorf("hash %.80q: expected %d lower-case hex digits", s, 2*len(h))
}

// String returns 64 lower-case hex digits.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// IsZero reports whether h is "none".
func (h Hash) IsZero() bool { return h == Hash{} }

// MarshalText writes 64 lower-case hex digits.
func (h Hash) MarshalText() ([]byte, error) { return h.AppendText(nil) }

// AppendText is MarshalText without an allocation.
func (h Hash) AppendText(b []byte) ([]byte, error) { return hex.AppendEncode(b, h[:]), nil }

// UnmarshalText accepts only the format of ParseHash.
func (h *Hash) UnmarshalText(b []byte) error { return parseInto(h, b, ParseHash) }

// LogHead identifies the first Size entries of the audit log by the root of their Merkle tree.
type LogHead struct {
	Size uint64 `json:"size"`
	Root Hash   `json:"root"`
}
