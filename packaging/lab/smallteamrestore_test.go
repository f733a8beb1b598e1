//go:build lab && (medium || slow)

package lab

import (
	"regexp"
	"strings"
	"testing"
)

// loseBroker restores a backup from before the loss of the laptop.
func (s team) loseBroker(t *testing.T, follow func()) {
	s.sh(t, "db1", "tar -C /var/backups/pim-ssh -cf /root/backups.tar .")
	s.give(t, "dave$", "backups.tar", s.Get(t, "db1", "/root/backups.tar"))
	s.As(t, "dave", "sh", "-ec", "mkdir backups; tar -C backups -xf backups.tar").Want(t, 0)
	s.prepareVM(t, "db1")
	entry := regexp.MustCompile(`"?ip-10-77-0-21"?: \{address.*`)
	var printed string
	s.after[s.page.section(t, "If you lose the broker").commands[0].line] = func(*testing.T) { printed = entry.FindString(s.output) }
	s.edit = func(string) string {
		return entry.ReplaceAllLiteralString(string(s.Get(t, "desk", "/home/dave/restore.yaml")), printed)
	}
	follow()
	s.useRole(t, "alice", "staging", "web1")

	s.instead = strings.NewReplacer("web1 --label env=staging", "db1 --address "+publicAddress, "web1", "db1",
		"pim-ssh audit keygen", "head -1", "add pim-ssh-backup", "add pim-ssh-backup --lost")
	s.startChat(t)
	for _, step := range []int{2, 4, 5, 6} {
		s.follow(t, s.page.sections[step])
	}
	s.useRole(t, "frank", "emergency", "db1")
}
