package cli

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"sync"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

// maxKeys is how many keys one file may add to a user.
const maxKeys = 1000

// pipes has what was read from each argument that names a pipe. Commands look at an argument several times, but a pipe
// can be read only once.
var pipes sync.Map

// PublicKeys reads the keys in an argument, which is either a file of public keys or a literal public key. It returns
// an error if any key is unusable, together with the others.
func PublicKeys(argument string) ([]policyfile.PublicKey, error) {
	var unusable error
	keys, err := readKeys(argument, func(err error) { unusable = Invalid("remove that line", "%s: %v", argument, err) })
	return keys, cmp.Or(err, unusable)
}

// UsableKeys is like PublicKeys, but skips keys that a policy cannot use, with a warning.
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
	data, err := readFileOrPipe(argument)
	if argument == "-" {
		argument = "standard input"
	}
	if err != nil && strings.Contains(argument, "AAAA") { // a literal key: every key's base64 begins with AAAA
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
	if len(keys) > maxKeys {
		return keys, Invalid("give a file with only this user's keys", "%s has %d keys, but the limit is %d", argument, len(keys), maxKeys)
	}
	return keys, nil
}

func readFileOrPipe(argument string) (data []byte, err error) {
	if read, found := pipes.Load(argument); found {
		return read.([]byte), nil
	}
	if argument == "-" {
		data, err = bounded.Read(os.Stdin, bounded.MaxFile)
	} else {
		data, err = bounded.ReadFile(argument)
	}
	if info, _ := os.Stat(argument); err == nil && (info == nil || !info.Mode().IsRegular()) {
		pipes.Store(argument, data)
	}
	return data, err
}

// KeyNamed returns a function that matches the keys that an argument names. The argument may be a fingerprint, a
// passkey, or anything that PublicKeys accepts.
func KeyNamed(argument string) func(statement.Key) bool {
	keys, _ := PublicKeys(argument) // If the argument is a fingerprint, PublicKeys fails and keys stays empty.
	if passkey, err := policyfile.ParsePasskey(argument); err == nil {
		keys = append(keys, passkey)
	}
	return func(key statement.Key) bool {
		return key.Fingerprint() == argument ||
			slices.ContainsFunc(keys, func(k policyfile.PublicKey) bool { return k.Key == key })
	}
}
