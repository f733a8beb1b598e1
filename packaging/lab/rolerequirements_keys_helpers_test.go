//go:build lab && slow

package lab

import (
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/lab/labtest"
)

// runLab runs the lab program with args, and waits for it to exit.
func (a roleDemands) runLab(t *testing.T, args ...string) labtest.Result {
	t.Helper()
	return a.BeginLab(t, args...).Wait(t, time.Minute)
}

// serveKeys starts an ssh-agent for a user on desk, with the given keys and the user's own. It returns the setting
// SSH_AUTH_SOCK=… for it.
func (a roleDemands) serveKeys(t *testing.T, user string, keys ...ssh.Signer) string {
	t.Helper()
	behind := signtest.Agent(t, append(keys, a.keyOf(t, user))...)
	dir, err := os.Open(filepath.Join(a.Tree(t, "desk"), "srv"))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	name := "agent-" + brokertest.Nonce()[:8]
	here := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name) // the full path would be too long for a Unix socket
	l, err := net.Listen("unix", here)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(here, 0o666); err != nil {
		t.Fatal(err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go proxy(conn, behind)
		}
	}()
	return "SSH_AUTH_SOCK=/srv/" + name
}

// proxy copies data both ways between conn and a Unix socket, until either side closes.
func proxy(conn net.Conn, socket string) {
	defer conn.Close()
	agent, err := net.Dial("unix", socket)
	if err != nil {
		return
	}
	defer agent.Close()
	go func() {
		_, _ = io.Copy(agent, conn)
		_ = agent.(*net.UnixConn).CloseWrite()
	}()
	_, _ = io.Copy(conn, agent)
}

// keyOf reads a user's private key from desk.
func (a roleDemands) keyOf(t *testing.T, user string) ssh.Signer {
	t.Helper()
	text := a.Get(t, "desk", "/home/"+user+"/.ssh/id_ed25519")
	if block, _ := pem.Decode(text); block == nil {
		t.Fatalf("no key: %s", text)
	}
	signer, err := ssh.ParsePrivateKey(text)
	if err != nil {
		t.Fatal(err)
	}
	return signer
}

var (
	otpauth      = regexp.MustCompile(`secret=([A-Z2-7]+)`)
	recoveryCode = regexp.MustCompile(`(?m)^([a-z2-7]{5}-[a-z2-7]{5})\r?$`)
)

// enrolCodes enrols a user for TOTP. It returns the secret, the code that was used to enrol, and the recovery codes.
func (a roleDemands) enrolCodes(t *testing.T, user string) (secret, first string, recovery []string) {
	t.Helper()
	s := a.Begin(t, user, "pim-ssh", "account", "totp", "enrol")
	s.Expect(t, "the code that your app shows now", time.Minute)
	found := otpauth.FindStringSubmatch(s.Output())
	if found == nil {
		t.Fatalf("no secret in\n%s", s.Output())
	}
	first = totpCode(t, found[1], 0)
	s.Type(t, first)
	got := s.Wait(t, time.Minute).Want(t, 0)
	for _, line := range recoveryCode.FindAllStringSubmatch(got.Out, -1) {
		recovery = append(recovery, line[1])
	}
	if len(recovery) != 10 {
		t.Fatalf("%d recovery codes in\n%s", len(recovery), got.Out)
	}
	return found[1], first, recovery
}

// totpCode uses oathtool to compute the TOTP code for the given number of 30-second steps from now.
func totpCode(t *testing.T, secret string, step int) string {
	t.Helper()
	at := time.Now().Add(time.Duration(step) * 30 * time.Second).UTC().Format("2006-01-02 15:04:05 UTC")
	out, err := exec.Command("oathtool", "--totp", "-b", "-N", at, secret).Output()
	if err != nil {
		t.Fatalf("oathtool: %v", err)
	}
	return strings.TrimSpace(string(out))
}
