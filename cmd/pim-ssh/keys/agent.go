package keys

import (
	"crypto"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Agent is a connection to an ssh-agent.
type Agent struct {
	agent.ExtendedAgent
	connection io.Closer
}

var errNoAgent = errors.New("no ssh-agent is running")

// DialAgent connects to the ssh-agent that listens on a socket. The caller closes the connection.
func DialAgent(socket string) (*Agent, error) {
	if socket == "" {
		return nil, errNoAgent
	}
	connection, err := dial(socket)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoAgent, err)
	}
	// Pass the connection without its Close method. The ssh-agent library then reads only after each write, instead of
	// keeping a read pending. On a Windows named pipe, a pending read would block the write.
	return &Agent{agent.NewClient(struct{ io.ReadWriter }{connection}), connection}, nil
}

func dial(socket string) (io.ReadWriteCloser, error) {
	if isNamedPipe(socket) {
		return os.OpenFile(socket, os.O_RDWR, 0)
	}
	return net.DialTimeout("unix", socket, 3*time.Second)
}

// isNamedPipe reports whether an ssh-agent's address is a Windows named pipe.
func isNamedPipe(socket string) bool {
	return strings.HasPrefix(strings.ReplaceAll(socket, `\`, "/"), "//./pipe/")
}

// Close closes the connection.
func (a *Agent) Close() error { return a.connection.Close() }

// signers returns the ssh-agent's keys that can sign statements. It skips certificates and unsupported key types.
func (a *Agent) signers() (map[statement.Key]ssh.Signer, error) {
	listed, err := a.Signers()
	if err != nil {
		return nil, fmt.Errorf("cannot list the ssh-agent's keys: %w", err)
	}

	found := map[statement.Key]ssh.Signer{}
	for _, signer := range listed {
		algorithmic, isAlgorithmic := signer.(ssh.AlgorithmSigner)
		public, err := ssh.ParsePublicKey(signer.PublicKey().Marshal())
		if err != nil || !isAlgorithmic {
			continue
		}
		if key, err := statement.KeyOf(public); err == nil {
			found[key] = agentSigner{algorithmic, public}
		}
	}
	return found, nil
}

// agentSigner wraps an ssh-agent signer so that PublicKey returns a parsed key. The library returns only a raw blob.
type agentSigner struct {
	ssh.AlgorithmSigner
	public ssh.PublicKey
}

func (s agentSigner) PublicKey() ssh.PublicKey { return s.public }

// Interactive is a marker method for signers that may prompt the user. All keys in an ssh-agent get the marker, because
// there is no way to tell which of them ask for confirmation.
func (s agentSigner) Interactive() {}

// Sign signs with the algorithm that fits the key.
func (s agentSigner) Sign(random io.Reader, data []byte) (*ssh.Signature, error) {
	return s.SignWithAlgorithm(random, data, "")
}

// SignWithAlgorithm asks the ssh-agent to sign. It returns failures as *AgentRefusal, so that callers do not mistake
// them for an unreachable broker, even after wrapping.
func (s agentSigner) SignWithAlgorithm(random io.Reader, data []byte, algorithm string) (*ssh.Signature, error) {
	signature, err := s.AlgorithmSigner.SignWithAlgorithm(random, data, algorithm)
	if err != nil {
		return nil, &AgentRefusal{s.public, err}
	}
	return signature, nil
}

// AgentRefusal means that an ssh-agent holds a key but did not sign with it, for example because the agent is locked or
// the user declined.
type AgentRefusal struct {
	key ssh.PublicKey
	err error
}

func (e *AgentRefusal) Error() string {
	return fmt.Sprintf("the ssh-agent failed to sign with %s: %v", ssh.FingerprintSHA256(e.key), e.err)
}

// Hint returns the next step to suggest to the user.
func (e *AgentRefusal) Hint() string {
	if isSecurityKey(e.key) {
		return "plug in the security key and touch it; if it has a PIN, add --key FILE to this command or to pim-ssh login"
	}
	return "ssh-add -l; if it is locked: ssh-add -X"
}

func (e *AgentRefusal) Unwrap() error { return e.err }

// load adds a private key and its certificate to the ssh-agent, which drops them when the certificate expires.
func (a *Agent) load(private crypto.Signer, certificate *ssh.Certificate, comment string,
	now statement.Time) error {
	left := statement.Time(certificate.ValidBefore).Sub(now)
	if left <= 0 {
		return errors.New("the certificate has expired")
	}
	err := a.Add(agent.AddedKey{PrivateKey: private, Certificate: certificate, Comment: comment,
		LifetimeSecs: uint32(left)})
	if err != nil {
		return fmt.Errorf("cannot load the certificate into the ssh-agent: %w", err)
	}
	return nil
}

// certificates returns the certificates in the ssh-agent that name the principal.
func (a *Agent) certificates(principal string) ([]*ssh.Certificate, error) {
	held, err := a.allCertificates()
	return slices.DeleteFunc(held, func(c *ssh.Certificate) bool { return c.ValidPrincipals[0] != principal }), err
}

// grantPrincipals returns the principals of the ssh-agent's certificates that were signed by any current or former CA
// of the policy.
func (a *Agent) grantPrincipals(chain policy.Chain) (map[string]bool, error) {
	held, err := a.allCertificates()
	found := map[string]bool{}
	for _, certificate := range held {
		ca, unfit := statement.KeyOf(certificate.SignatureKey)
		if unfit == nil && slices.Contains(chain.AllCAKeys(), ca) {
			found[certificate.ValidPrincipals[0]] = true
		}
	}
	return found, err
}

// allCertificates returns the ssh-agent's certificates that have exactly one principal. Any other certificate cannot be
// from pim-ssh.
func (a *Agent) allCertificates() ([]*ssh.Certificate, error) {
	listed, err := a.List()
	if err != nil {
		return nil, fmt.Errorf("cannot list the ssh-agent's keys: %w", err)
	}

	var found []*ssh.Certificate
	for _, held := range listed {
		public, err := ssh.ParsePublicKey(held.Blob)
		if err != nil {
			continue
		}
		certificate, isCertificate := public.(*ssh.Certificate)
		if isCertificate && len(certificate.ValidPrincipals) == 1 {
			found = append(found, certificate)
		}
	}
	return found, nil
}

func (a *Agent) hasOnlyGrants(certificateType string) bool {
	listed, _ := a.List() // treat an error like an empty ssh-agent
	listed = slices.DeleteFunc(listed, func(key *agent.Key) bool { return key.Format != certificateType })
	return len(listed) > 0 && !slices.ContainsFunc(listed, func(key *agent.Key) bool {
		public, _ := ssh.ParsePublicKey(key.Blob)
		certificate, parsed := public.(*ssh.Certificate)
		if !parsed {
			return true
		}
		_, foreign := broker.ParsePrincipal(strings.Join(certificate.ValidPrincipals, ","))
		return foreign != nil
	})
}

// removeCertificates removes every certificate of the principal.
func (a *Agent) removeCertificates(principal string) error {
	held, err := a.certificates(principal)
	for _, certificate := range held {
		err = errors.Join(err, a.Remove(certificate))
	}
	return err
}
