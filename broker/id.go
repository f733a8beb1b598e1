package broker

import (
	"encoding/base32"
	"fmt"
	"strings"

	"pim-ssh/broker/statement"
)

// Stem is the identifier shared by a request, its grant, its systemd unit and its certificate principal. It is the
// SHA-256 hash of the request's payload, in lower-case base32 (a–z2–7), cut to 26 characters.
type Stem string

// RequestID identifies a request. It is "r-" followed by the request's shortened hash (see Stem).
type RequestID string

// GrantID identifies a grant. It is "g-" followed by the shortened hash of the grant's request (see Stem).
type GrantID string

const (
	stemLength    = 26
	stemAlphabet  = "abcdefghijklmnopqrstuvwxyz234567"
	requestPrefix = "r-"
	grantPrefix   = "g-"
	unitPrefix    = "pim-g-"
	unitSuffix    = ".service"
)

var stemEncoding = base32.NewEncoding(stemAlphabet).WithPadding(base32.NoPadding)

// StemOf returns the stem of the request whose payload has this hash.
func StemOf(request statement.Hash) Stem {
	return Stem(stemEncoding.EncodeToString(request[:])[:stemLength])
}

// ParseStem reads exactly 26 characters of a–z 2–7.
func ParseStem(s string) (Stem, error) {
	if len(s) != stemLength || strings.Trim(s, stemAlphabet) != "" {
		return "", fmt.Errorf("stem %.40q: expected %d characters from a-z and 2-7", s, stemLength)
	}
	return Stem(s), nil
}

// ParseRequestID parses a full request ID: "r-" followed by the 26 characters of a Stem.
func ParseRequestID(s string) (RequestID, error) {
	stem, err := cutID(s, requestPrefix)
	if err != nil {
		return "", fmt.Errorf("request %.40q: expected r- followed by %d characters from a-z and 2-7", s, stemLength)
	}
	return stem.Request(), nil
}

// ParseGrantID parses a full grant ID: "g-" followed by the 26 characters of a Stem.
func ParseGrantID(s string) (GrantID, error) {
	stem, err := cutID(s, grantPrefix)
	if err != nil {
		return "", fmt.Errorf("grant %.40q: expected g- followed by %d characters from a-z and 2-7", s, stemLength)
	}
	return stem.Grant(), nil
}

func cutID(s, prefix string) (Stem, error) {
	stem, ok := strings.CutPrefix(s, prefix)
	if !ok {
		return "", fmt.Errorf("id %.40q: expected %s<stem>", s, prefix)
	}
	return ParseStem(stem)
}

// Request returns the request's id.
func (s Stem) Request() RequestID { return RequestID(requestPrefix + string(s)) }

// Grant returns the grant's id.
func (s Stem) Grant() GrantID { return GrantID(grantPrefix + string(s)) }

// Stem returns the id without its prefix.
func (id RequestID) Stem() Stem { return Stem(strings.TrimPrefix(string(id), requestPrefix)) }

// Stem returns the id without its prefix.
func (id GrantID) Stem() Stem { return Stem(strings.TrimPrefix(string(id), grantPrefix)) }

// UnmarshalText accepts only what ParseStem accepts.
func (s *Stem) UnmarshalText(b []byte) error { return parseInto(s, b, ParseStem) }

// UnmarshalText accepts only what ParseRequestID accepts.
func (id *RequestID) UnmarshalText(b []byte) error { return parseInto(id, b, ParseRequestID) }

// UnmarshalText accepts only what ParseGrantID accepts.
func (id *GrantID) UnmarshalText(b []byte) error { return parseInto(id, b, ParseGrantID) }

func parseInto[T any](into *T, text []byte, parse func(string) (T, error)) error {
	v, err := parse(string(text))
	if err != nil {
		return err
	}
	*into = v
	return nil
}
