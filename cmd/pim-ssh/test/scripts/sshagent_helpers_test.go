package scripts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// securityKey implements "securitykey USER [touched]". It switches to an ssh-agent that holds the user's plain key and
// security key, and that does not accept certificates. With "touched", the security key's signatures prove a touch but no
// PIN.
func (s *script) securityKey(ts *testscript.TestScript, _ bool, args []string) {
	key := signtest.SecurityEd25519(args[0])
	if len(args) > 1 && args[1] == "touched" {
		key = key.WithFlags(signtest.Presence)
	}
	data, err := os.ReadFile(filepath.Join(s.keys, args[0]))
	ts.Check(err)
	plain, err := ssh.ParsePrivateKey(data)
	ts.Check(err)
	s.touches.Store(0)
	ts.Setenv("SSH_AUTH_SOCK", signtest.Agent(s.t, plain, clitest.CountingKey{SecurityKey: key, Times: &s.touches}))
}

// wantTouches implements "wanttouches N". It checks that the security key has signed N times since the last securitykey
// command.
func (s *script) wantTouches(ts *testscript.TestScript, _ bool, args []string) {
	if got := fmt.Sprint(s.touches.Load()); got != args[0] {
		ts.Fatalf("the security key has signed %s times, want %s", got, args[0])
	}
}

// gpgAgent implements "gpgagent". It starts a real gpg-agent with no keys, and points $SSH_AUTH_SOCK at it. The agent
// keeps its files in $GNUPGHOME, and uses ./pinentry to ask for passphrases.
func (s *script) gpgAgent(ts *testscript.TestScript, _ bool, _ []string) {
	home, err := os.MkdirTemp("", "gpg") // the path of a socket must be short
	ts.Check(err)
	s.stops = append(s.stops, func() {
		exec.Command("gpgconf", "--homedir", home, "--kill", "gpg-agent").Run()
		os.RemoveAll(home)
	})
	ts.Check(exec.Command("gpg-agent", "--homedir", home, "--enable-ssh-support", "--disable-scdaemon", "--daemon",
		"--pinentry-program", ts.MkAbs("pinentry")).Run())
	socket, err := exec.Command("gpgconf", "--homedir", home, "--list-dirs", "agent-ssh-socket").Output()
	ts.Check(err)
	ts.Setenv("GNUPGHOME", home)
	ts.Setenv("SSH_AUTH_SOCK", strings.TrimSpace(string(socket)))
}
