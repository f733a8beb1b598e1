package server

import (
	"errors"

	"filippo.io/age"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
)

// errOthersSeed means that an encrypted TOTP secret belongs to another user. Without this check, an attacker could
// enrol a copy of a victim's encrypted secret as their own, and use it to test guesses of the victim's codes.
var errOthersSeed = errors.New("the TOTP secret belongs to a different user")

// checkCode decrypts a user's TOTP secret with this broker's key, and checks a TOTP or recovery code against
// it. A secret that cannot be decrypted is an error, not a wrong code.
func checkCode(sealed []byte, identity age.Identity, person statement.Person, code string,
	at statement.Time) (*broker.CodeCheck, error) {
	seed, err := totp.Unseal(sealed, identity)
	if err != nil {
		return nil, err
	}
	if seed.Person != person {
		return nil, errOthersSeed
	}

	of := statement.HashOf(sealed)
	if statement.RecoveryCode(code) {
		n := seed.CheckRecovery(code)
		return &broker.CodeCheck{Right: n != 0, Recovery: n, Seed: of}, nil
	}
	step, right := seed.Check(code, at)
	return &broker.CodeCheck{Right: right, Step: step, Seed: of}, nil
}
