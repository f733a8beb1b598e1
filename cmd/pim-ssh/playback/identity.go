package playback

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

const identityHint = "specify the file that pim-ssh audit keygen or age-keygen wrote"

// ReadIdentities reads age secret keys from files. It prompts for the passphrase of any file that was encrypted with
// age -p.
func ReadIdentities(ctx context.Context, env *cli.Env, paths []string) (all []age.Identity, err error) {
	for _, path := range paths {
		data, err := bounded.ReadFile(path)
		if err != nil {
			return nil, cli.Invalid(identityHint, "cannot read the key: %v", err)
		}
		data, err = decrypted(path, data, func() ([]byte, error) { return env.Term.Passphrase(ctx, "passphrase for "+path) })
		if err != nil {
			return nil, err
		}
		identities, err := parseIdentities(path, data)
		if err != nil {
			return nil, err
		}
		all = append(all, identities...)
	}
	return all, nil
}

// decrypted decrypts a passphrase-protected key file, and gets the passphrase from the callback. It returns unencrypted
// data unchanged.
func decrypted(path string, data []byte, ask func() ([]byte, error)) ([]byte, error) {
	var sealed io.Reader = bytes.NewReader(data)
	if armored := bytes.TrimSpace(text.Decode(data)); bytes.HasPrefix(armored, []byte(armor.Header)) {
		sealed = armor.NewReader(bytes.NewReader(armored))
	} else if !bytes.HasPrefix(data, []byte("age-encryption.org/")) {
		return data, nil
	}

	passphrase, err := ask()
	if errors.Is(err, term.ErrNoInput) {
		return nil, cli.Usage("run the command in a terminal", "%s requires a passphrase, but there is no terminal to prompt on", path)
	}
	if err != nil {
		return nil, err
	}

	identity, err := age.NewScryptIdentity(string(passphrase))
	if err == nil {
		sealed, err = age.Decrypt(sealed, identity)
	}
	if _, isWrong := errors.AsType[*age.NoIdentityMatchError](err); isWrong || len(passphrase) == 0 {
		return nil, cli.Denied("", "wrong passphrase for %s", path)
	}
	if err == nil {
		data, err = io.ReadAll(sealed)
	}
	if err != nil {
		return nil, cli.Invalid(identityHint, "the encrypted key file %s is damaged: %v", path, err)
	}
	return data, nil
}

// parseIdentities parses a key file, tolerating the encodings and white space that editors introduce. Its errors never
// quote the file's secret contents.
func parseIdentities(path string, data []byte) (all []age.Identity, err error) {
	for i, line := range strings.Split(string(text.Decode(data)), "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		identities, err := age.ParseIdentities(strings.NewReader(line))
		switch {
		case err == nil:
			all = append(all, identities...)
		case strings.HasPrefix(line, "age1"):
			return nil, cli.Invalid(identityHint, "%s, line %d: this is a public key; a secret key begins with "+
				"AGE-SECRET-KEY-", path, i+1)
		case strings.HasPrefix(line, "AGE-PLUGIN-"):
			return nil, cli.Invalid(identityHint, "%s, line %d: age plugin keys cannot decrypt recordings", path, i+1)
		default:
			return nil, cli.Invalid(identityHint, "%s, line %d: expected a complete age secret key, which begins "+
				"with AGE-SECRET-KEY-", path, i+1)
		}
	}

	if len(all) == 0 {
		return nil, cli.Invalid(identityHint, "%s contains no secret key", path)
	}
	return all, nil
}
