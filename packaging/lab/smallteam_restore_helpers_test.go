//go:build lab && (medium || slow)

package lab

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// brokerFiles are the files that step 5 of small-team.md copies to the USB stick.
var brokerFiles = []string{"name", "identity", "ca", "log"}

// loseBroker destroys and restores db1, the broker's VM, twice. Each time the other admin, carol, has just changed the
// policy. The first change has reached the other hosts, and the second has not.
func (s team) loseBroker(t *testing.T, follow func()) {
	s.instead = strings.NewReplacer()
	hosts := []string{"web1", "web2"}
	machines := []string{"web1", web2Machine}
	commands := s.page.section(t, "If you lose the broker").commands
	start := slices.IndexFunc(commands, func(c guideCommand) bool { return strings.HasPrefix(c.line, "systemctl enable") })
	restore := guideSection{commands: commands[:start+1]}
	s.after[commands[0].line] = func(t *testing.T) {
		for _, name := range brokerFiles {
			s.give(t, "db1#", name, s.Get(t, "desk", "/media/usb/"+name))
		}
		s.give(t, "db1#", "recordings.tar", read(t, s.home(t, "dave$")+"/backups/recordings.tar"))
	}
	s.sh(t, "db1", "systemctl start pim-ssh-backup.service && tar -C /var/backups/pim-ssh -cf /root/backups.tar .")
	s.give(t, "dave$", "backups.tar", s.Get(t, "db1", "/root/backups.tar"))
	s.As(t, "dave", "sh", "-ec", "mkdir -p backups; tar -C backups -xf backups.tar").Want(t, 0)

	wait.Within(t, "carol's computer to accept the recovery of dave's keys", time.Minute, func() bool {
		return s.pim(t, "carol", "policy", "show").Out == s.pim(t, "dave", "policy", "show").Out
	})

	change := func(t *testing.T, longest string) (hash string) {
		return strings.TrimSpace(s.pim(t, "carol", "policy", "edit", "roles.root.longest="+longest, "--yes").Want(t, 0).Out)
	}
	brokerHas := func(t *testing.T, hash string) bool {
		return strings.Contains(s.pim(t, "dave", "policy", "log").Want(t, 0).Out, hash)
	}

	runStep(t, "carol's change reached the hosts", func(t *testing.T) {
		const countRevisions = "ls /var/lib/pim-ssh/host/policy | wc -l"
		before := map[string]string{}
		for _, host := range machines {
			before[host] = s.sh(t, host, countRevisions)
		}
		hash := change(t, "95m")
		for _, host := range machines {
			wait.Within(t, host+" to get the change", time.Minute, func() bool { return s.sh(t, host, countRevisions) != before[host] })
		}
		s.prepareVM(t, "db1")
		s.follow(t, restore)
		wait.Within(t, "a host to send the change back", time.Minute, func() bool { return brokerHas(t, hash) })
		s.becomeRoot(t, hosts...)

		count := len(restore.commands) + 1 // the page also says to copy files to the VM
		t.Logf("%v grant again after %d commands", hosts, count)
		if count > 5 {
			t.Error("want at most five commands")
		}
	})

	runStep(t, "carol's change reached no host", func(t *testing.T) {
		for _, host := range machines {
			s.sh(t, host, "systemctl stop pim-uplink.socket pim-uplink.service")
		}
		hash := change(t, "100m")
		s.prepareVM(t, "db1")
		s.As(t, "dave", "rm", "epoch").Want(t, 0)
		s.after[commands[start].line] = func(t *testing.T) {
			for _, host := range machines {
				s.sh(t, host, "systemctl start pim-uplink.socket")
			}
			s.useRole(t, "dave", "staging", "web1")
			if brokerHas(t, hash) {
				t.Error("the broker has the change before carol has run anything")
			}
		}
		follow()
		if !brokerHas(t, hash) {
			t.Error("carol's command did not send her change back")
		}
		s.becomeRoot(t, hosts...)
	})

	runStep(t, "db1 is set up again", s.setUpAgain)
}

// becomeRoot has dave log in to each host under a new grant.
func (s team) becomeRoot(t *testing.T, hosts ...string) {
	t.Helper()
	s.grant(t, "dave", "root@"+strings.Join(hosts, ","), "10m", "carol")
	for _, host := range hosts {
		s.awaitLogin(t, "dave", "root@"+host)
	}
}

// setUpAgain repeats the setup steps that the guide's last paragraph lists for a restored VM.
func (s team) setUpAgain(t *testing.T) {
	s.enter(t, "dave$", "pim-ssh doctor", "the backup job has not completed a run since the restore", "pim-ssh user add pim-ssh-backup --lost")
	s.instead = strings.NewReplacer("web1 --label env=staging", "db1 --address "+publicAddress, "web1", "db1",
		"add pim-ssh-backup", "add pim-ssh-backup --lost")
	s.startChat(t)
	for _, step := range []int{2, 4, 5} {
		section := s.page.sections[step]
		section.commands = slices.DeleteFunc(slices.Clone(section.commands), func(c guideCommand) bool {
			return strings.HasPrefix(c.line, "scp ") // the stick has the broker's keys already
		})
		s.follow(t, section)
	}
	s.becomeRoot(t, "db1")
	s.typeCommand(t, guideCommand{prompt: "dave$", line: "pim-ssh doctor", shows: []string{"The essentials are in place"}})
}
