//go:build lab && (medium || slow)

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

func (s team) loseLaptop(t *testing.T, follow func()) {
	s.pim(t, "dave", "policy", "edit", "breakglass.delay=10s", "--yes").Want(t, 0)
	s.typeCommand(t, guideCommand{prompt: "dave$", line: "pim-ssh policy approve --custodian recovery --key /media/usb/recovery-key"})
	lostKey := strings.Fields(s.publicKey(t, "dave"))[1]
	s.As(t, "dave", "sh", "-c", `ssh-add -D; rm -rf ~/* ~/.ssh ~/.config ~/.local ~/.cache "${XDG_RUNTIME_DIR:-/nonexistent}/pim-ssh"`).Want(t, 0)

	note := string(s.Get(t, "desk", "/media/usb/recovery-key.txt"))
	s.values[deploymentExample] = regexp.MustCompile(examples[deploymentExample]).FindString(note)
	plainSSH := strings.Replace(regexp.MustCompile(`ssh -o .*`).FindString(note), "ADDRESS", publicAddress, 1)
	s.As(t, "dave", "install", "-D", "-m", "600", "/media/usb/recovery-key", ".ssh/recovery-key").Want(t, 0)
	s.typeCommand(t, guideCommand{prompt: "dave$", line: plainSSH + " sudo id", shows: []string{"uid=0"}})
	s.As(t, "dave", "rm", "-r", ".ssh").Want(t, 0)

	follow()
	s.As(t, "dave", "ssh-keygen", "-p", "-P", typedPassphrase, "-N", "", "-f", ".ssh/id_ecdsa").Want(t, 0)
	colleagues := []string{"alice", "carol", "erin"}
	for _, user := range colleagues {
		s.pim(t, user, "status").Want(t, 0)
	}
	again := "cd /media/usb; " + regexp.MustCompile(`pim-ssh login .*`).FindString(note)
	wait.Within(t, "the end of the delay", time.Minute, func() bool {
		return strings.Contains(s.As(t, "dave", "sh", "-c", again).Want(t, 0).Err, "you are logged in as dave")
	})
	s.pim(t, "dave", "policy", "edit", "roles.root.longest=2h", "--yes").Want(t, 0)
	for _, user := range append(colleagues, "dave") {
		wait.Within(t, user+"'s policy to drop the lost key", time.Minute, func() bool {
			return !strings.Contains(s.pim(t, user, "policy", "show").Want(t, 0).Out, lostKey)
		})
	}
	s.useRole(t, "dave", "staging", "web1")
}
