package cli

import (
	"cmp"
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/bounded"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
)

// PublicKeys reads an argument that is a file of public keys, or the line of one. All must be usable.
func PublicKeys(argument string) ([]policyfile.PublicKey, error) {
	var unusable error
	keys, err := readKeys(argument, func(err error) { unusable = Invalid("remove that line", "%s: %v", argument, err) })
	return keys, cmp.Or(err, unusable)
}

// UsableKeys is PublicKeys, but only warns of the keys that a policy cannot use.
func (e *Env) UsableKeys(argument string) ([]policyfile.PublicKey, error) {
	if strings.HasPrefix(argument, "https://") {
		return nil, Usage("download it with curl, and give the file", "%s is not a file", argument)
	}
	keys, err := readKeys(argument, func(err error) { e.Term.Warn("skipped a key: %s", err) })
	for _, key := range keys {
		if strings.Contains(key.Comment, " AAAA") {
			e.Term.Warn("skipped a second key on the line of %s", key.Key.Fingerprint())
		}
	}
	return keys, err
}

func readKeys(argument string, skip func(error)) ([]policyfile.PublicKey, error) {
	const hint = "give a public key file, such as id_ed25519.pub"
	data, err := bounded.ReadFile(argument)
	if argument == "-" {
		argument = "standard input"
		data, err = bounded.Read(os.Stdin, bounded.MaxFile)
	}
	if err != nil && strings.Contains(argument, "AAAA") { // the base64 of every key begins so
		data = []byte(argument)
		argument = "the key"
		err = nil
	}
	if err != nil {
		return nil, Invalid(hint, "%v", err)
	}
	keys, err := policyfile.ReadKeys(data, skip)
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
