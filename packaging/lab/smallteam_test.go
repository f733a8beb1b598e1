//go:build lab && (medium || slow)

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// chatServer accepts one HTTP request, and appends its body to /run/chat.
const chatServer = `#!/bin/sh
sed -un '/^\r$/q'
printf 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok'
cat >>/run/chat
`

// team is a deployment that follows small-team.md.
type team struct {
	*guideReader
	page guide
}

// TestSmallTeam follows the quickstart and then small-team.md, on VMs that have only a shared account.
func TestSmallTeam(t *testing.T) {
	s := team{rentVM(t, "bookworm", "22", "--hosts", "2", "--idle"), readGuide(t, smallTeam)}
	s.prepareVM(t, "web1")
	s.As(t, "dave", "sh", "-ec", `printf '%s\n' 'Host db1' 'HostName `+publicAddress+`' 'User admin' 'IdentityFile ~/.ssh/cloud' >.ssh/config
		ssh -o StrictHostKeyChecking=accept-new db1 true`).Want(t, 0)
	s.sh(t, "db1", "ip route add "+publicAddress+" dev host0")
	s.sh(t, "desk", "install -d -o dave /media/usb")
	s.followGuide(t, "quickstart.md", guideChecks{
		"4. Log in": func(t *testing.T, follow func()) {
			follow()
			wantWords(t, s.As(t, "dave", "sh", "-c", "echo | ssh -W 127.0.0.1:22 root@db1").Out, "SSH-2.0")
			s.As(t, "dave", "ssh", "-A", "root@db1", `test -S "$SSH_AUTH_SOCK" && sudo -nu nobody true`).Want(t, 0)
			wantWords(t, s.pim(t, "dave", "doctor").Want(t, 0).Out, "1. Recovery: the recovery key is still on this computer")
			s.As(t, "dave", "sh", "-ec", "cd .config/pim-ssh; mv recovery-key recovery-key.txt /media/usb; chmod 755 /media/usb/*").Want(t, 0)
		},
		"Turn enforcement off": func(*testing.T, func()) {},
	})
	s.edit = func(policy string) string {
		return regexp.MustCompile(`(?ms)^roles:.*^breakglass:`).ReplaceAllLiteralString(policy, s.page.policy+"breakglass:")
	}
	s.followGuide(t, smallTeam, guideChecks{
		"3. Add your colleagues": func(t *testing.T, follow func()) {
			for _, user := range []string{"carol", "erin", "frank", "alice"} {
				s.instead = strings.NewReplacer("alice", user)
				s.give(t, "dave$", user+".keys", []byte(s.publicKey(t, user)))
				follow()
			}
		},
		"5. Back up every day":    s.backUp,
		"6. Check":                s.work,
		"If you lose your laptop": s.loseLaptop,
		"If you lose the broker": func(t *testing.T, follow func()) {
			s.pim(t, "dave", "user", "add", "carol", "--admin", "--yes").Want(t, 0)
			s.loseBroker(t, follow)
		},

		"4. Send requests and alerts to chat": func(t *testing.T, follow func()) {
			s.startChat(t)
			follow()
			// The broker has restarted, and a reader types more slowly than hosts reconnect.
			s.typeCommand(t, guideCommand{prompt: "dave$", line: `pim-ssh host list --json | grep -c '"version":"[0-9]'`, shows: []string{"2"}})
		},
	})
	runStep(t, "purging a host raises an alert", func(t *testing.T) {
		s.instead = strings.NewReplacer()
		s.ssh(t, "alice", "root@web1", "dpkg --purge pim-ssh-host").Want(t, 0)
		s.typeCommand(t, guideCommand{prompt: "dave$", line: "pim-ssh alerts --verbose", shows: []string{"web1 stopped enforcing grants"}})
		s.typeCommand(t, guideCommand{prompt: "dave$", line: "pim-ssh host list web1", shows: []string{"observing"}})
	})
}

func (s team) prepareVM(t *testing.T, machine string) {
	s.Renew(t, machine, "--bare")
	s.givePackages(t, packages(t), machine)
	s.Exec(t, machine, "sh", "-ec", cloudImage, "sh", s.publicKey(t, "mallory")).Want(t, 0)
	s.sh(t, machine, "ip route add "+publicAddress+" dev host0; dpkg -i /home/admin/*.deb")
}

func (s team) startChat(t *testing.T) {
	s.Put(t, "db1", "/usr/local/bin/chat", 0o755, []byte(chatServer))
	s.sh(t, "db1", `systemd-run systemd-socket-activate --accept --inetd -l 127.0.0.1:8080 /usr/local/bin/chat
		echo slack+http://127.0.0.1:8080/services/T/B/X >/root/chat.url`)
}

// work tries each role after the page's last step.
func (s team) work(t *testing.T, follow func()) {
	follow()
	if open := s.pim(t, "dave", "alerts", "--json").Want(t, 0).Out; open != "" {
		t.Errorf("these alerts are open:\n%s", open)
	}
	wantWords(t, s.pim(t, "dave", "audit", "list").Want(t, 0).Out, "acknowledges (their own)")

	s.ssh(t, "alice", "admin@web1", "sudo -n id").Want(t, 1)
	s.ssh(t, "mallory", "admin@web1", "true").Refused(t) // she has the shared key
	s.useRole(t, "erin", "staging", "web1")
	s.pim(t, "erin", "request", "staging@db1", "--why", "not staging").Refused(t)
	s.useRole(t, "frank", "emergency", "db1")
	s.grant(t, "alice", "root@db1", "10m", "carol")
	s.ssh(t, "alice", "root@db1", "true").Want(t, 0)
	wait.Within(t, "the mentions", time.Minute, func() bool {
		sent := s.sh(t, "db1", "cat /run/chat")
		return regexp.MustCompile(`(?s)alice requests root[^}]*<@U012AB3CD>.*for alice is granted[^}]*<@U024BE7LH>`).MatchString(sent)
	})
}

func (s team) useRole(t *testing.T, user, role, host string) {
	t.Helper()
	wait.Within(t, user+"'s grant", time.Minute, func() bool { // brokers refuse requests from the second of a restore
		return s.pim(t, user, "request", role+"@"+host, "--why", "trying the role").Code == 0
	})
	wait.Within(t, user+"'s login", 2*time.Minute, func() bool { return s.ssh(t, user, "root@"+host, "true").Code == 0 })
}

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
	s.As(t, "dave", "ssh-keygen", "-p", "-P", typedPassphrase, "-N", "", "-f", ".ssh/id_ed25519").Want(t, 0)
	s.pim(t, "alice", "status").Want(t, 0)
	again := "cd /media/usb; " + regexp.MustCompile(`pim-ssh login .*`).FindString(note)
	wait.Within(t, "the end of the delay", time.Minute, func() bool {
		return strings.Contains(s.As(t, "dave", "sh", "-c", again).Want(t, 0).Err, "you are logged in as dave")
	})
	s.pim(t, "dave", "policy", "edit", "roles.root.longest=2h", "--yes").Want(t, 0)
	if strings.Contains(s.pim(t, "dave", "policy", "show").Want(t, 0).Out, lostKey) {
		t.Error("the policy still has the lost key")
	}
	s.useRole(t, "dave", "staging", "web1")
}

func TestSmallTeamHasLittleToLearn(t *testing.T) {
	parallel(t)
	name := regexp.MustCompile(`^(pim-ssh (policy|user|host|audit|alerts) [a-z]+|pim-\w+ [a-z-]+|\S+)`)
	commands := map[string]bool{}
	for _, section := range readGuide(t, smallTeam).sections[:7] {
		for _, c := range section.commands {
			commands[name.FindString(c.line)] = true
		}
	}
	_, glossary, _ := strings.Cut(string(read(t, "../doc/concepts.md")), "## Glossary")
	page := strings.ToLower(string(read(t, "../doc/"+smallTeam)))
	var terms []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([a-zM][^|,]+?)[ ,]+(\||observe)`).FindAllStringSubmatch(glossary, -1) {
		if strings.Contains(page, strings.ToLower(row[1])) {
			terms = append(terms, row[1])
		}
	}
	t.Logf("%d commands: %v; %d terms: %v", len(commands), commands, len(terms), terms)
	if len(commands) > 13 || len(terms) > 15 || len(terms) == 0 {
		t.Error("want at most 13 commands, and 1 to 15 terms")
	}
}
