package keys

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/term"
)

// keygenSigner signs with the file of a security key: ssh-keygen does it, and asks for PIN and touch. An ssh-agent that
// holds the key is tried first; without a display it cannot ask for a PIN. It is a client.PayloadSigner.
type keygenSigner struct {
	path    string
	public  ssh.PublicKey
	inAgent ssh.Signer // nil: no ssh-agent holds it
	noInput bool
	term    *term.Terminal
}

// PublicKey returns the public half.
func (k *keygenSigner) PublicKey() ssh.PublicKey { return k.public }

// Sign needs the ssh-agent: ssh-keygen signs whole statements only.
func (k *keygenSigner) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	if k.inAgent != nil {
		return k.inAgent.Sign(random, data)
	}
	return nil, broker.Refusef(broker.Denied, "ssh-add "+k.path,
		"the security key %s must be in an ssh-agent to sign this", k.path)
}

// SignPayload has ssh-keygen sign bytes as they are, and verifies the result.
func (k *keygenSigner) SignPayload(ctx context.Context, kind statement.Kind, payload []byte) (statement.Proof, error) {
	if k.inAgent != nil {
		if proof, err := statement.SignPayload(kind, payload, k.inAgent); err == nil {
			return proof, nil
		}
	}
	var armoured, complaint bytes.Buffer
	cmd := exec.CommandContext(ctx, "ssh-keygen", "-Y", "sign", "-q", "-f", k.path, "-n", kind.Namespace())
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(payload), &armoured, &complaint
	cmd.Env = append(os.Environ(), "SSH_AUTH_SOCK=") // else ssh-keygen asks the same ssh-agent
	if k.noInput {                                   // without a terminal and a helper ssh-keygen asks nobody
		cmd.SysProcAttr = withoutTerminal()
		cmd.Env = append(cmd.Env, "SSH_ASKPASS_REQUIRE=never")
	}
	k.term.Info("touch the security key %s", k.path)
	if err := cmd.Run(); err != nil {
		return statement.Proof{}, broker.Refusef(broker.Denied, "ssh-add "+k.path,
			"ssh-keygen failed to sign with %s: %v: %s", k.path, err,
			strings.TrimSpace(complaint.String()))
	}
	signature, err := sshsig.Unarmor(armoured.Bytes())
	if err != nil {
		return statement.Proof{}, fmt.Errorf("cannot parse the signature that ssh-keygen created with %s: %w", k.path, err)
	}
	proof := statement.Proof{Payload: payload, Signatures: [][]byte{signature.Marshal()}}
	_, err = statement.OpenPayload(kind, proof)
	return proof, err
}
