package inprocess

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh/agent"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// The ssh-agent asks before each use, and nobody answers it.
func TestSSHAgentRefusalIsNotABrokerError(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	alice := clitest.NewUser(t, t.TempDir())
	alice.Env["SSH_AUTH_SOCK"] = startSSHAgent(t)
	connection, err := clitest.DialWhenReady(alice.Env["SSH_AUTH_SOCK"])
	o.must(err)
	defer connection.Close()
	o.must(agent.NewClient(connection).Add(agent.AddedKey{PrivateKey: o.keys["alice"], ConfirmBeforeUse: true}))
	o.join(alice, "alice")
	_, stderr, code := alice.Run("host", "list")
	if code != 3 || !strings.Contains(stderr, "the ssh-agent failed to sign with SHA256:") ||
		strings.Contains(stderr, "no broker") {
		t.Errorf("exit %d\n%s", code, stderr)
	}
}

// RSA keys sign with rsa-sha2-512, never with ssh-rsa.
func TestEveryKeyTypeSignsMessagesThroughRealSSHAgent(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	body := s.body(s.request("alice", func(*statement.Request) {}))
	for name, arguments := range map[string][]string{
		"ed25519": {"-t", "ed25519"}, "ecdsa": {"-t", "ecdsa", "-b", "256"}, "rsa": {"-t", "rsa", "-b", "3072"},
	} {
		t.Run(name, func(t *testing.T) {
			u := clitest.NewUser(t, t.TempDir())
			u.Env["SSH_AUTH_SOCK"] = startSSHAgent(t)
			path := filepath.Join(u.Dir, "id")
			for _, command := range []*exec.Cmd{
				exec.Command("ssh-keygen", append(arguments, "-q", "-N", "", "-f", path)...),
				exec.Command("ssh-add", "-q", path),
			} {
				command.Env = append(os.Environ(), "SSH_AUTH_SOCK="+u.Env["SSH_AUTH_SOCK"])
				if out, err := command.CombinedOutput(); err != nil {
					t.Fatalf("%v: %v\n%s", command.Args, err, out)
				}
			}
			held, err := u.CommandEnv().Keys("").InAgent()
			s.must(err)
			for _, signer := range held {
				if _, err := statement.Sign(body, signer); err != nil {
					t.Error(err)
				}
			}
			if len(held) != 1 {
				t.Errorf("%d keys, want 1", len(held))
			}
		})
	}
}
