package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/term"
)

// Hint is the next step to suggest when none of the user's keys can sign.
const Hint = "ssh-add YOURKEY, or join again with --key FILE"

// Touches maps each kind of key-based MFA to the touch or PIN flags that a signature must have.
var Touches = map[policy.FactorKind]client.Touch{policy.NoFactor: client.NoTouch, policy.SecurityKeyTouch: client.Touched,
	policy.SecurityKey: client.Verified}

// Finder finds a user's keys, first in the ssh-agent and then in files. It implements client.Keys.
//
// Its methods take a key name: "" means any key, "SHA256:…" is the fingerprint of a key in the ssh-agent, and anything
// else is the path of a private or public key.
type Finder struct {
	Default string // the name of the key that the user chose when they joined
	Socket  string // the ssh-agent's socket, or "" if none is running
	Home    string // the home directory, whose .ssh is also searched for security keys
	NoInput bool   // never prompt for a passphrase or PIN
	Term    *term.Terminal

	// MoreSockets returns the sockets of additional ssh-agents. It is slow, so it is called only if the ssh-agent at
	// Socket lacks the key.
	MoreSockets func() []string
}

// Signer returns the key with which to sign a message. If name is empty, it chooses among the accepted keys: a security
// key if a touch is required, and otherwise preferably an ordinary key.
//
// Ordinary keys are preferred because an ssh-agent also lists security keys that are not plugged in. Choosing such a
// key could make an urgent command fail, such as a block or a revocation.
func (f Finder) Signer(ctx context.Context, name string, accepted []statement.Key,
	touch client.Touch) (ssh.Signer, error) {
	switch {
	case name == "" && touch == client.NoTouch:
		plain := lists.Drop(accepted, statement.Key.SecurityKey)
		signer, err := f.Find(ctx, f.Default, append(plain, accepted...))
		if errors.Is(err, fs.ErrNotExist) && filepath.IsAbs(f.Default) {
			return nil, broker.Refusef(broker.KindOf(err),
				"put that file back, or run: pim-ssh login CHAINFILE --key FILE --no-sso", "%w", err)
		}
		if err != nil || !isSecurityKey(signer.PublicKey()) {
			return signer, err
		}
		fallthrough
	case name == "":
		return f.securityKeys(ctx, accepted, touch)
	}

	signer, err := f.Find(ctx, name, accepted)
	if err == nil && touch != client.NoTouch && !isSecurityKey(signer.PublicKey()) {
		return nil, broker.Refusef(broker.Denied, "ssh-add YOUR-SECURITY-KEY",
			"this must be signed with a security key, and %s is not one", name)
	}
	return signer, err
}

// Find returns a signer for the named key, which must be among the accepted keys.
func (f Finder) Find(ctx context.Context, name string, accepted []statement.Key) (ssh.Signer, error) {
	if name != "" && !strings.HasPrefix(name, "SHA256:") {
		return f.fromFile(ctx, name, accepted)
	}
	signer, agentErr := f.firstInAgent(lists.Drop(accepted,
		func(key statement.Key) bool { return name != "" && key.Fingerprint() != name }))
	if signer != nil {
		return f.withFile(ctx, signer), nil
	}

	if agentErr != nil {
		return nil, broker.Refusef(broker.Invalid, "add --key FILE, or set SSH_AUTH_SOCK to an ssh-agent that has your key", "%w", agentErr)
	}
	if name != "" {
		return nil, broker.Refusef(broker.Denied, Hint, "key %s is not in the ssh-agent, or the policy does not list "+
			"it for you",
			name)
	}
	return nil,
		broker.Refusef(broker.Denied, Hint, "the ssh-agent has none of the keys that the policy lists for you")
}

// withFile adds a fallback to a security key from an ssh-agent: if the ssh-agent fails to sign, the key's file in
// ~/.ssh is used. This is needed for GNOME Keyring, which offers every key in ~/.ssh, even those that it cannot sign
// with.
func (f Finder) withFile(ctx context.Context, inAgent ssh.Signer) ssh.Signer {
	key, _ := statement.KeyOf(inAgent.PublicKey()) // cannot fail: Agent.signers has already validated the key
	if key.SecurityKey() {
		for _, path := range f.inHome() {
			if signer, err := f.fromFile(ctx, path, []statement.Key{key}); err == nil {
				return signer
			}
		}
	}
	return inAgent
}

// inHome returns the paths of the public keys in ~/.ssh.
func (f Finder) inHome() []string {
	paths, _ := filepath.Glob(filepath.Join(f.Home, ".ssh", "*.pub"))
	return paths
}

// firstInAgent returns a signer for the first of the keys that an ssh-agent holds, or nil.
func (f Finder) firstInAgent(wanted []statement.Key) (ssh.Signer, error) {
	held, err := signersAt(f.Socket)
	isHeld := func(key statement.Key) bool { return held[key] != nil }
	if !slices.ContainsFunc(wanted, isHeld) {
		held, err = f.withMoreAgents(held, err)
	}
	if at := slices.IndexFunc(wanted, isHeld); at >= 0 {
		return held[wanted[at]], nil
	}
	return nil, err
}

// InAgent returns the signers of all ssh-agents. It fails only if none answers.
func (f Finder) InAgent() (map[statement.Key]ssh.Signer, error) {
	return f.withMoreAgents(signersAt(f.Socket))
}

// withMoreAgents adds the keys of the ssh-agents at f.MoreSockets. Its arguments, held and err, are the result of
// listing the main ssh-agent's keys. It returns an error only if no ssh-agent answered.
func (f Finder) withMoreAgents(held map[statement.Key]ssh.Signer, err error) (map[statement.Key]ssh.Signer, error) {
	if f.MoreSockets == nil {
		return held, err
	}
	for _, socket := range f.MoreSockets() {
		more, moreErr := signersAt(socket)
		if moreErr == nil {
			maps.Copy(more, held)
			held = more
			err = nil
		} else if err != nil {
			err = fmt.Errorf("IdentityAgent: %w", moreErr)
		}
	}
	return held, err
}

// signersAt returns the signers of one ssh-agent. The connection is never closed, because the signers keep using it.
func signersAt(socket string) (map[statement.Key]ssh.Signer, error) {
	agent, err := DialAgent(socket)
	if err != nil {
		return nil, err
	}
	return agent.signers()
}

func (f Finder) fromFile(ctx context.Context, path string, accepted []statement.Key) (ssh.Signer, error) {
	file, err := OpenFile(ctx, f.Term, path)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(accepted, file.Key) {
		return nil, broker.Refusef(broker.Denied, "ask a steward to add it to the policy",
			"the policy does not list key %s (in %s) for you",
			file.Key.Fingerprint(), path)
	}

	signer, _ := f.firstInAgent([]statement.Key{file.Key}) // without an ssh-agent, sign with the file
	if file.Key.SecurityKey() {
		content, err := os.ReadFile(file.Path)
		if err == nil {
			return &keygenSigner{path: file.Path, content: content, public: file.public, inAgent: signer, finder: f}, nil
		}
		if signer == nil {
			return nil, broker.Refusef(broker.Denied, fileHint, "a security key signs only together with its key file: %w", err)
		}
	}
	return cmp.Or[ssh.Signer](signer, file), nil
}

const fileHint = "copy the security key's two files into ~/.ssh from the computer that created them, or add --key FILE"

// securityKeys returns a signer that tries each of the user's security keys: the default key, those in the ssh-agent,
// and those in ~/.ssh.
//
// The least suitable keys are tried last. Those are keys without a PIN if this signature requires one, and keys that
// ask for a PIN if it does not.
func (f Finder) securityKeys(ctx context.Context, accepted []statement.Key, touch client.Touch) (ssh.Signer, error) {
	keys := lists.Keep(accepted, statement.Key.SecurityKey)
	if len(keys) == 0 {
		return nil,
			broker.Refusef(broker.Denied,
				"create one with ssh-keygen -t ed25519-sk -O verify-required, and ask a steward to add it to the policy",
				"this must be signed with a security key, but the policy lists none for you")
	}

	anyInAgent := make([]string, len(keys))
	var first, last []ssh.Signer
	for _, name := range slices.Concat([]string{f.Default}, anyInAgent, f.inHome()) {
		signer, err := f.Find(ctx, name, keys)
		if err != nil {
			continue
		}
		found, _ := statement.KeyOf(signer.PublicKey()) // cannot fail: Find returns only accepted keys
		keys = lists.Without(keys, found)
		file, hasFile := signer.(*keygenSigner)
		isChosen := name != "" && name == f.Default && touch != client.Verified
		if isChosen || !hasFile || requiresPIN(file.content, file.public) == (touch == client.Verified) {
			first = append(first, signer)
		} else {
			last = append(last, signer)
		}
		// Stop once every accepted security key has been found. Another call to Find would search the additional
		// ssh-agents, which is slow.
		if len(keys) == 0 {
			break
		}
	}

	all := append(first, last...)
	if len(all) == 0 {
		return nil, broker.Refusef(broker.Denied, fileHint,
			"this must be signed with a security key, but none of yours is in the ssh-agent or in ~/.ssh")
	}
	return securityKeys{all[0], all, touch}, nil
}

func isSecurityKey(public ssh.PublicKey) bool {
	key, err := statement.KeyOf(public)
	return err == nil && key.SecurityKey()
}
