//go:build lab && (medium || slow)

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// team is a deployment that follows small-team.md.
type team struct {
	*guideReader
	page guide
}

// web2Machine is the lab's name for the VM that the team calls web2.
const web2Machine = "h3"

// TestSmallTeamGuideWorksIncludingLossOfLaptopAndBroker follows the quickstart and then small-team.md, on VMs that have
// only a shared account. The team then works for a month, and loses a laptop and its broker. No machine allows
// a 256-bit curve.
func TestSmallTeamGuideWorksIncludingLossOfLaptopAndBroker(t *testing.T) {
	labtest.InstallTrees(t, "trixie") // it has Python, for Ansible
	s := team{startCloudVM(t, "bookworm", "22", "--hosts", "3", "--idle", "--trixie", "web1", "--trixie", web2Machine), readGuide(t, smallTeam)}
	s.sh(t, "desk", "sed -i 's/ "+web2Machine+"$/ web2/' /etc/hosts; rm /etc/ssh/ssh_known_hosts; install -d -o dave /media/usb")
	s.forbid256BitOnDesk(t)
	s.forbid256BitOnVM(t, "db1")
	s.Put(t, "db1", "/home/admin/.ssh/authorized_keys", 0o644, s.Get(t, "desk", "/home/dave/.ssh/cloud.pub"))
	s.sh(t, "db1", "rm /root/.ssh/authorized_keys /etc/ssh/ssh_known_hosts -f")
	s.prepareVM(t, "web1")
	s.followQuickstart(t)

	m := &month{team: s, widening: map[string]string{}}
	s.edit = func(policy string) string {
		roles := strings.ReplaceAll(s.page.policy, "age1…", s.values["age1…"])
		return regexp.MustCompile(`(?ms)^roles:.*^breakglass:`).ReplaceAllLiteralString(policy, roles+"breakglass:")
	}
	s.followGuide(t, smallTeam, guideChecks{
		"1. Write the roles": func(t *testing.T, follow func()) {
			grant := s.grant(t, "dave", "root@db1", "1h", "bob")
			s.awaitLogin(t, "dave", "root@db1")
			// A reader's login has long ended when they sign. One that is still open is reported as not recorded.
			s.after[s.page.sections[1].commands[1].line] = func(t *testing.T) { s.endGrant(t, "dave", grant) }
			follow()
		},
		"3. Add your colleagues": func(t *testing.T, follow func()) {
			s.give(t, "dave$", "alice.keys", []byte(s.publicKey(t, "alice")))
			follow()
			s.useTunnel(t)
		},
		"4. Send requests and alerts to chat": func(t *testing.T, follow func()) {
			s.startChat(t)
			s.underRootGrant(t, follow)
			// The broker has restarted, and a reader types more slowly than hosts reconnect.
			s.enter(t, "dave$", `pim-ssh host list --json | grep -c '"version":"[0-9]'`, "2")
		},
		"5. Back up every day": s.underRootGrant,
		"6. Check":             s.checkSetup,

		"Contractors, leavers and emergencies": m.live,
		"If you lose your laptop":              s.loseLaptop,
		"If you lose the broker": func(t *testing.T, follow func()) {
			s.loseBroker(t, follow)
			s.instead = strings.NewReplacer()
			m.playEmergency(t)
		},
	})

	runStep(t, "no file has a 256-bit key", s.wantNo256BitKey)
	runStep(t, "an emergency on a host that cannot record", s.unrecordedEmergency)
	runStep(t, "purging a host raises an alert", func(t *testing.T) {
		s.useRole(t, "alice", "staging", "web1")
		s.ssh(t, "alice", "root@web1", "dpkg --purge pim-ssh-host")
		s.enter(t, "dave$", "pim-ssh alerts --verbose", "web1 stopped enforcing grants")
		s.enter(t, "dave$", "pim-ssh host list web1", "observing")
	})
}

// enter types a command that is not in the guide. It must succeed, and print the lines in shows.
func (s team) enter(t *testing.T, prompt, line string, shows ...string) {
	t.Helper()
	s.typeCommand(t, guideCommand{prompt: prompt, line: line, shows: shows})
}

func (s team) followQuickstart(t *testing.T) {
	s.As(t, "dave", "sh", "-ec", `printf '%s\n' 'Host db1' 'HostName `+publicAddress+`' 'User admin' 'IdentityFile ~/.ssh/cloud' >.ssh/config
		ssh -o StrictHostKeyChecking=accept-new db1 true`).Want(t, 0)
	s.sh(t, "db1", "ip route add "+publicAddress+" dev host0; "+setRootPassword)
	s.followGuide(t, "quickstart.md", guideChecks{
		"4. Log in": func(t *testing.T, follow func()) {
			follow()
			wantWords(t, s.As(t, "dave", "sh", "-c", "echo | ssh -W 127.0.0.1:22 root@db1").Out, "SSH-2.0")
			s.As(t, "dave", "ssh", "-A", "root@db1", `test -z "$SSH_AUTH_SOCK" && sudo -nu nobody true`).Want(t, 0)
			wantWords(t, s.pim(t, "dave", "doctor").Want(t, 0).Out, "1. Recovery: the recovery key is still on this computer")
			s.As(t, "dave", "sh", "-ec", "cd .config/pim-ssh; mv recovery-key recovery-key.txt /media/usb; chmod 755 /media/usb/*").Want(t, 0)
		},
		"Turn enforcement off": func(*testing.T, func()) {},
	})
}

const setRootPassword = "echo root:for-the-console | chpasswd"

// prepareVM boots a new VM with new host keys, and installs the packages. mallory's key plays the old shared key of the
// account admin.
func (s team) prepareVM(t *testing.T, machine string) {
	s.Renew(t, machine, "--bare")
	s.givePackages(t, debs(t, filepath.Join(top, "build")), machine)
	s.Exec(t, machine, "sh", "-ec", cloudImage, "sh", s.publicKey(t, "mallory")).Want(t, 0)
	s.forbid256BitOnVM(t, machine)
	s.sh(t, machine, "ip route add "+publicAddress+" dev host0; dpkg -i /home/admin/*.deb; "+setRootPassword)
}

// underRootGrant follows a section of the guide, but runs its commands for root on db1 through dave's ssh under a grant.
func (s team) underRootGrant(t *testing.T, follow func()) {
	grant := s.grant(t, "dave", "root@db1", "1h", "bob")
	s.awaitLogin(t, "dave", "root@db1")
	s.instead = strings.NewReplacer("db1#", "dave@root@db1$")
	follow()
	s.instead = strings.NewReplacer()
	s.endGrant(t, "dave", grant)
}

// checkSetup checks that the only open alerts after the setup are for policy changes, and that the guide's section
// closes them.
func (s team) checkSetup(t *testing.T, follow func()) {
	s.awaitScans(t, "db1")
	for _, alert := range s.openAlerts(t) {
		if alert.Rule != "policy_change" {
			t.Errorf("the setup raised %s", alert)
		}
	}
	follow()
	if open := s.openAlerts(t); len(open) > 0 {
		t.Errorf("these alerts are open: %v", open)
	}
	wantWords(t, s.pim(t, "dave", "audit", "list").Want(t, 0).Out, "acknowledges (their own)")
}

// useRole requests a role that needs no approval, logs in as root, and returns the grant's ID.
func (s team) useRole(t *testing.T, user, role, host string) (grant string) {
	t.Helper()
	// retry, because brokers refuse requests made in the same second as a restore.
	wait.Within(t, user+"'s grant", time.Minute, func() bool {
		got := s.pim(t, user, "request", role+"@"+host, "--why", "trying the role", "--quiet")
		grant, _, _ = strings.Cut(got.Out, "\n")
		return got.Code == 0
	})
	s.awaitLogin(t, user, "root@"+host)
	return grant
}

// awaitLogin waits until a login works, because a host opens a grant a moment after the broker does.
func (s team) awaitLogin(t *testing.T, user, destination string) {
	t.Helper()
	if !wait.Poll(2*time.Minute, func() bool { return s.ssh(t, user, destination, "true").Code == 0 }) {
		s.ssh(t, user, destination, "true").Want(t, 0)
	}
}

// endGrant cancels a grant, instead of waiting for it to expire. It waits for the hosts to report the end.
func (s team) endGrant(t *testing.T, user, grant string) {
	t.Helper()
	s.pim(t, user, "cancel", grant).Ended(t)
}
