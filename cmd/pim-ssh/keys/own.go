package keys

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/term"
)

// Wanted holds the requirements for a user's key that is about to be added to the policy. Finder.Own finds or creates
// such a key.
type Wanted struct {
	Name         string                   // the key that the user chose (see Finder); "" means any
	Touch        client.Touch             // any value except NoTouch requires a security key with that capability (touch or PIN)
	Taken        func(statement.Key) bool // if not nil, any key for which this returns true is not used
	Policy       *policy.Document         // the policy that is to list the key; decides the type of a new one
	NoPassphrase bool                     // create a key without asking for a passphrase
}

// Own is one of the user's keys.
type Own struct {
	Key  statement.Key
	Name string // a key name (see Finder) that works from any working directory
}

// keyKinds describes three kinds of key: ordinary keys, security keys that need a touch, and security keys that need a
// PIN. The "files" field has the names to look for in ~/.ssh, and a new key gets the first of them. The "options" field
// has the ssh-keygen arguments that create such a key.
//
// For keys with a PIN, only pim-ssh's own file name is listed. For any other file, the public key would not show
// whether a PIN is needed.
var keyKinds = map[client.Touch]struct{ files, options []string }{
	client.NoTouch:  {[]string{"id_ed25519", "id_ecdsa", "id_rsa", "id_mldsa44_ed25519"}, []string{"-t", "ed25519"}},
	client.Touched:  {[]string{"id_ed25519_sk", "id_ecdsa_sk", pinKeyFile}, []string{"-t", "ed25519-sk"}},
	client.Verified: {[]string{pinKeyFile}, []string{"-t", "ed25519-sk", "-O", "verify-required"}},
}

const pinKeyFile = "id_ed25519_sk_pin"

// UsualFiles returns the private keys in ~/.ssh that have one of the usual names, plain keys first.
func (f Finder) UsualFiles() (paths []string) {
	for _, name := range slices.Concat(keyKinds[client.NoTouch].files, keyKinds[client.Touched].files) {
		if path := filepath.Join(f.Home, ".ssh", name); !filecheck.IsMissing(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// Own returns the key that the user named, or else a suitable one from ~/.ssh or the ssh-agent. If there is none, it
// creates one in ~/.ssh, which the next call finds. It never replaces a file.
func (f Finder) Own(ctx context.Context, w Wanted) (Own, error) {
	if w.Name != "" {
		return f.named(ctx, w)
	}
	if !filepath.IsAbs(f.Home) {
		return Own{}, broker.Refusef(broker.Invalid, "export HOME=…, or add --key FILE", "HOME is not set to an absolute path")
	}

	kind := keyKinds[w.Touch]
	dir := filepath.Join(f.Home, ".ssh")
	held, _ := f.InAgent() // empty if no ssh-agent is running
	var found []Own
	for _, name := range kind.files {
		file, err := OpenFile(ctx, f.Term, filepath.Join(dir, name))
		if err == nil && (!filecheck.IsMissing(file.Path) || held[file.Key] != nil) {
			found = append(found, Own{file.Key, file.Path})
		}
	}
	if w.Touch != client.Verified {
		for _, key := range lists.SortedKeys(held) {
			found = append(found, Own{key, key.Fingerprint()})
		}
	}

	// Prefer the older types. A user who has both probably logs in with the older key, and a block must cover that one.
	isNew := func(own Own) bool { return own.Key.IsNewType() }
	for _, own := range slices.Concat(lists.Drop(found, isNew), lists.Keep(found, isNew)) {
		if own.Key.SecurityKey() == (w.Touch != client.NoTouch) && !w.isTaken(own.Key) && w.Policy.AcceptsTypeOf(own.Key) {
			return own, nil
		}
	}

	w.Name = filepath.Join(dir, kind.files[0])
	if w.Touch == client.NoTouch && w.Policy.GrantKeyType() == statement.P384 {
		w.Name = filepath.Join(dir, "id_ecdsa")
		kind.options = []string{"-t", "ecdsa", "-b", "384"}
	}
	if err := f.create(ctx, w, kind.options); err != nil {
		return Own{}, err
	}
	return f.named(ctx, w)
}

func (w Wanted) isTaken(key statement.Key) bool { return w.Taken != nil && w.Taken(key) }

// named returns the key that w.Name refers to, if it is suitable.
func (f Finder) named(ctx context.Context, w Wanted) (Own, error) {
	own, err := f.lookUp(ctx, w.Name)
	switch {
	case err != nil:
		return Own{}, err
	case w.isTaken(own.Key):
		return Own{}, broker.Refusef(broker.Invalid, "choose another key with --key FILE", "key %s is already in the policy", w.Name)
	case !w.Policy.AcceptsTypeOf(own.Key):
		return Own{}, broker.Refusef(broker.Invalid, "run the command without --key, or ask a steward to run pim-ssh policy renew --upgrade",
			"%s has the type %s, which requires policy version %d", w.Name, own.Key.Type(), policy.NewKeysVersion)
	case w.Touch != client.NoTouch && !own.Key.SecurityKey():
		return Own{}, broker.Refusef(broker.Invalid, "run the command without --key, and it creates one",
			"a security key is required, and %s is not one", w.Name)
	}
	return own, nil
}

// lookUp finds a key by its name. The private key must be available, in a file or in the ssh-agent.
func (f Finder) lookUp(ctx context.Context, name string) (Own, error) {
	held, _ := f.InAgent() // empty if no ssh-agent is running
	if strings.HasPrefix(name, "SHA256:") {
		for key := range held {
			if key.Fingerprint() == name {
				return Own{key, name}, nil
			}
		}
		return Own{}, broker.Refusef(broker.Missing, "ssh-add -l", "key %s is not in the ssh-agent", name)
	}

	path, err := filepath.Abs(name)
	if err != nil {
		return Own{}, err
	}
	file, err := OpenFile(ctx, f.Term, path)
	if err != nil {
		return Own{}, err
	}
	if filecheck.IsMissing(file.Path) && held[file.Key] == nil {
		return Own{}, broker.Refusef(broker.Missing, "ssh-add YOURKEY, or choose another key with --key FILE",
			"the private key for %s is neither in %s nor in the ssh-agent", name, file.Path)
	}
	return Own{file.Key, file.Path}, nil
}

// create runs ssh-keygen to create the key file w.Name. ssh-keygen prompts for the passphrase, PIN and touch.
func (f Finder) create(ctx context.Context, w Wanted, options []string) error {
	if !filecheck.IsMissing(w.Name) || !filecheck.IsMissing(w.Name+".pub") {
		return broker.Refusef(broker.Invalid, "create another key with ssh-keygen "+strings.Join(options, " ")+
			" -f FILE, and add --key FILE", "%s cannot be used: it is unreadable, or it is or was in the policy", w.Name)
	}
	if err := os.MkdirAll(filepath.Dir(w.Name), 0o700); err != nil {
		return err
	}

	args := append([]string{"-q", "-f", w.Name}, options...)
	// The file of a security key is useless without the device, so it needs no passphrase.
	if w.NoPassphrase || w.Touch != client.NoTouch || f.NoInput || !term.IsTerminal(os.Stderr) {
		args = append(args, "-N", "")
	}

	hint := "create a key with ssh-keygen, and add --key FILE"
	if w.Touch == client.NoTouch {
		f.Term.Info("creating an SSH key for you: %s", w.Name)
	} else {
		f.Term.Warn("creating %s: plug in your security key, and touch it when it blinks", w.Name)
		hint = "plug in the security key and try again; an older one needs ssh-keygen -t ecdsa-sk, then --key FILE"
	}
	if _, err := f.Keygen(ctx, true, nil, args...); err != nil {
		return broker.Refusef(broker.Invalid, KeygenHint(err, hint), "ssh-keygen could not create %s: %v", w.Name, err)
	}
	return nil
}
