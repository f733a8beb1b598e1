package cli

import (
	"slices"
	"strings"

	"pim-ssh/broker/bounded"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
)

// PublicKeys reads an argument that is a file of public keys, or the line of one.
func PublicKeys(argument string) ([]policyfile.PublicKey, error) {
	const hint = "give a public key file, such as id_ed25519.pub"
	data, err := bounded.ReadFile(argument)
	if err != nil && strings.Contains(argument, "AAAA") { // the base64 of every key begins so
		data, argument, err = []byte(argument), "the key", nil
	}
	if err != nil {
		return nil, Invalid(hint, "%v", err)
	}
	keys, err := policyfile.ReadKeys(data)
	if err != nil {
		return nil, Invalid(hint, "%s: %v", argument, err)
	}
	return keys, nil
}

// KeyNamed matches the keys that an argument names: by a fingerprint, a passkey's line, or as for PublicKeys.
func KeyNamed(argument string) func(statement.Key) bool {
	keys, _ := PublicKeys(argument) // none for a fingerprint
	if passkey, err := policyfile.ParsePasskey(argument); err == nil {
		keys = append(keys, passkey)
	}
	return func(key statement.Key) bool {
		return key.Fingerprint() == argument ||
			slices.ContainsFunc(keys, func(k policyfile.PublicKey) bool { return k.Key == key })
	}
}
