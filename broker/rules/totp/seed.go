package totp

import (
	"crypto/subtle"
	"encoding/base32"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/pquerna/otp"
	"github.com/pquerna/otp/hotp"
	library "github.com/pquerna/otp/totp"

	"pim-ssh/broker/statement"
)

// TOTP parameters. Authenticator apps expect SHA-1, six digits, and a new code every 30 seconds.
const (
	Step     = statement.Seconds(30)
	Bytes    = 20 // length of a seed
	Recovery = 10 // number of recovery codes for each seed
	version  = 1
)

// Seed is the secret from which a user's TOTP codes are computed. Its JSON is only ever stored encrypted.
type Seed struct {
	V      int              `json:"v"`
	Person statement.Person `json:"person"` // the owner, so that nobody else can use a copy of the encrypted seed
	Secret []byte           `json:"seed"`   // always totp.Bytes long
	// Recovery holds codes such as abcde-fgh23. Each can be used once instead of a TOTP code.
	Recovery []string `json:"recovery"`
}

// Generate creates a random seed and recovery codes for a user.
func Generate(random io.Reader, person statement.Person) (Seed, error) {
	s := Seed{V: version, Person: person, Secret: make([]byte, Bytes)}
	if _, err := io.ReadFull(random, s.Secret); err != nil {
		return Seed{}, fmt.Errorf("cannot generate a TOTP secret: %w", err)
	}
	for range Recovery {
		raw := make([]byte, 7)
		if _, err := io.ReadFull(random, raw); err != nil {
			return Seed{}, fmt.Errorf("cannot generate a recovery code: %w", err)
		}
		text := strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(raw))
		s.Recovery = append(s.Recovery, text[:5]+"-"+text[5:10])
	}
	return s, nil
}

func (s Seed) check() error {
	if s.V != version || len(s.Secret) != Bytes || len(s.Recovery) != Recovery {
		return fmt.Errorf("invalid TOTP secret of version %d: expected version %d, %d bytes and %d recovery codes", s.V, version, Bytes,
			Recovery)
	}
	if _, err := statement.ParsePerson(string(s.Person)); err != nil {
		return fmt.Errorf("invalid TOTP secret: %w", err)
	}
	for _, code := range s.Recovery {
		if !statement.RecoveryCode(code) {
			return errors.New("invalid TOTP secret: a recovery code does not have the form abcde-fgh23")
		}
	}
	return nil
}

// Text is the seed in base32, for apps without a camera.
func (s Seed) Text() string {
	return base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(s.Secret)
}

// URI returns the otpauth://totp/ URI that goes into the seed's QR code.
func (s Seed) URI(issuer string, person statement.Person) (string, error) {
	key, err := library.Generate(library.GenerateOpts{Issuer: issuer, AccountName: string(person), Secret: s.Secret,
		Period: uint(Step), Digits: otp.DigitsSix, Algorithm: otp.AlgorithmSHA1})
	if err != nil {
		return "", fmt.Errorf("cannot create the URI of the TOTP secret: %w", err)
	}
	return key.URL(), nil
}

// StepAt returns the TOTP time step for a time: Unix seconds divided by Step.
func StepAt(at statement.Time) uint64 { return uint64(max(0, at.Std().Unix())) / uint64(Step) }

// Code returns the six-digit TOTP code for a time step.
func (s Seed) Code(step uint64) (string, error) {
	return hotp.GenerateCodeCustom(s.Text(), step,
		hotp.ValidateOpts{Digits: otp.DigitsSix, Algorithm: otp.AlgorithmSHA1})
}

// Check reports whether code is correct, and for which time step. To allow for clock skew, it accepts the current,
// previous and next step. It takes the same time for a wrong code as for a right one.
func (s Seed) Check(code string, at statement.Time) (step uint64, right bool) {
	now := StepAt(at)
	for candidate := max(1, now) - 1; candidate <= now+1; candidate++ {
		want, err := s.Code(candidate)
		if err == nil && same(want, code) {
			step = candidate
			right = true
		}
	}
	return step, right
}

// CheckRecovery returns the position of code among the recovery codes, counted from 1, or 0 if it is not one of them.
func (s Seed) CheckRecovery(code string) int {
	found := 0
	for i, one := range s.Recovery {
		found = max(found, (i+1)*subtle.ConstantTimeCompare([]byte(one), []byte(code)))
	}
	return found
}

func same(want, code string) bool { return subtle.ConstantTimeCompare([]byte(want), []byte(code)) == 1 }

// String returns a placeholder, so that the secret is never printed by accident.
func (s Seed) String() string { return "seed" }
