package keys

import (
	"bytes"
	"cmp"
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

// securityKeys is a client.PayloadSigner that signs with the first of a user's security keys that is plugged in. The
// only way to find that key is to try signing with each, because a device does not reveal a PIN-protected key until it
// is given the PIN.
type securityKeys struct {
	ssh.Signer // the same as all[0]
	all        []ssh.Signer
	touch      client.Touch
}

// SignPayload tries each security key in turn until one signs. It gives up if the user enters a wrong PIN.
//
// If a PIN is required and a key signs without asking for one, SignPayload tries the next key. If every key signs
// without a PIN, it returns the last signature anyway, and leaves it to the caller to reject it.
func (s securityKeys) SignPayload(ctx context.Context, kind statement.Kind, payload []byte) (proof statement.Proof, err error) {
	var failed error
	for _, key := range s.all {
		proof, err = client.SignPayload(ctx, kind, payload, key)
		if lacksSecret(err) || ctx.Err() != nil {
			return proof, err
		}
		signers, unsigned := statement.OpenPayload(kind, proof)
		if unsigned == nil && (signers[0].Verified || s.touch != client.Verified) {
			return proof, nil
		}
		failed = cmp.Or(failed, err)
	}
	return proof, failed
}

// requiresPIN reports whether a security key's file was created with `ssh-keygen -O verify-required`. It returns false
// for an encrypted file, whose flags it cannot read.
//
// The file contains the public key twice, and the flags are in the byte after the second copy. See OpenSSH's
// PROTOCOL.u2f.
func requiresPIN(file []byte, public ssh.PublicKey) bool {
	const verifyRequired = 0x04
	block, _ := pem.Decode(file)
	if block == nil {
		return false
	}
	parts := bytes.Split(block.Bytes, public.Marshal())
	return len(parts) == 3 && len(parts[2]) > 0 && parts[2][0]&verifyRequired != 0
}

// keygenSigner is a client.PayloadSigner for a security key. It first tries the ssh-agent, if that holds the key. An
// ssh-agent cannot ask for a PIN without an askpass program, so the fallback is to run ssh-keygen with the key's file,
// which prompts for the PIN and touch.
type keygenSigner struct {
	path    string
	content []byte // the contents of the file at path
	public  ssh.PublicKey
	inAgent ssh.Signer // nil if no ssh-agent holds the key
	finder  Finder
}

// PublicKey returns the public half.
func (k *keygenSigner) PublicKey() ssh.PublicKey { return k.public }

// Sign signs raw bytes, which works only if an ssh-agent holds the key. ssh-keygen cannot be the fallback here, because
// it signs only whole messages, in its own signature format.
func (k *keygenSigner) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	if k.inAgent != nil {
		return k.inAgent.Sign(random, data)
	}
	return nil, broker.Refusef(broker.Denied, "ssh-add "+k.path,
		"the security key %s must be in an ssh-agent to sign this", k.path)
}

// SignPayload signs payload exactly as given. It tries the ssh-agent first. If that fails, it runs ssh-keygen, and
// verifies the signature that ssh-keygen returns.
func (k *keygenSigner) SignPayload(ctx context.Context, kind statement.Kind, payload []byte) (statement.Proof, error) {
	if k.inAgent != nil {
		if proof, err := statement.SignPayload(kind, payload, k.inAgent); err == nil {
			return proof, nil
		}
	}

	path := k.path
	// OpenSSH refuses a key file that others can read. chmod cannot fix that on a USB stick, so use a private copy.
	if info, err := os.Stat(path); err == nil && info.Mode()&0o077 != 0 {
		private, err := os.CreateTemp("", filepath.Base(path))
		if err != nil {
			return statement.Proof{}, err
		}
		path = private.Name()
		defer os.Remove(path)
		Protect(path)
		private.Write(k.content) // if this fails, ssh-keygen rejects the incomplete copy
		private.Close()
	}

	args := []string{"-Y", "sign", "-q", "-f", path, "-n", kind.Namespace()}
	k.finder.Term.Info("trying %s: if asked, enter the PIN of the security key that is plugged in; touch it when it blinks", k.path)
	// Try without prompting first, because ssh-keygen would ask for the PIN even if no device is plugged in.
	armoured, err := k.finder.Keygen(ctx, false, payload, args...)
	if lacksSecret(err) {
		armoured, err = k.finder.Keygen(ctx, true, payload, args...)
	}
	if err != nil {
		return statement.Proof{}, broker.Refusef(broker.Denied, KeygenHint(err, "plug in the security key, and touch it when it blinks"),
			"ssh-keygen failed to sign with %s: %v", k.path, err)
	}

	signature, err := sshsig.Unarmor(armoured)
	if err != nil {
		return statement.Proof{}, fmt.Errorf("cannot parse the signature that ssh-keygen created with %s: %w", k.path, err)
	}
	proof := statement.Proof{Payload: payload, Signatures: [][]byte{signature.Marshal()}}
	_, err = statement.OpenPayload(kind, proof)
	return proof, err
}
