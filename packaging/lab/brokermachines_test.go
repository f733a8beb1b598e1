//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestBreakGlassCanRestartBrokerOnEnforcingMachine follows deploy/protect-admins.md. So the broker's machine enrols
// inside an operator's window, and is entered after that window, while no broker runs.
func TestBreakGlassCanRestartBrokerOnEnforcingMachine(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--brokers", "1", "--hosts", "1", "--unrecorded"))
	wait.Within(t, "db1 to say which policies it reads", timeout, func() bool {
		return strings.Contains(r.pim(t, "dave", "host", "list").Out, "ready")
	})
	r.typeAs(t, "dave", "pim-ssh policy edit 'stewards.people=[carol, dave]'")

	r.givePackages(t, debs, "b1")
	// The lab's brokers run no sshd, and have no password for the console.
	r.Exec(t, "b1", "sh", "-ec", `systemctl unmask ssh sshd; systemctl start ssh
		echo "root:$(head -c 18 /dev/urandom | base64)" | chpasswd`).Want(t, 0)
	const page = "deploy/protect-admins.md"
	r.addRolesOf(t, page)
	r.followGuide(t, page, guideChecks{
		"Admin roles": func(t *testing.T, follow func()) {
			follow()
			r.pim(t, "frank", "audit", "verify").Want(t, 0)
			r.pim(t, "frank", "cancel", "--yes", r.values["r-7k2mq"]).Ended(t)
		},
		"Put the brokers' machines under grants": func(t *testing.T, follow func()) {
			window := r.ask(t, "dave", "operator", "1h")
			r.approve(t, window, "carol")
			follow()
			r.typeCommand(t, guideCommand{prompt: "dave$", line: "pim-ssh host list", shows: []string{"b1 tier=broker … enforcing … ready"}})
			grant := r.grant(t, "dave", "broker-admin@b1", "10m", "bob")
			r.typeCommand(t, guideCommand{prompt: "dave$", line: "ssh root@b1 systemctl is-active pim-brokerd"})
			r.pim(t, "dave", "cancel", "--yes", grant).Ended(t)
			r.pim(t, "dave", "cancel", "--yes", window).Ended(t)
		},
		"When all brokers are down": func(t *testing.T, _ func()) {
			r.Exec(t, "desk", "sh", "-ec", `mkdir -p /media/usb /media/usb2
				cp -r /home/dave/break-glass /root/custodians/c1 /media/usb; cp /root/custodians/c2 /media/usb2
				chmod -R a+rX /media`).Want(t, 0)
			r.Exec(t, "b1", "sh", "-ec", "systemctl kill -s KILL pim-brokerd; systemctl stop pim-brokerd").Want(t, 0)
			r.pim(t, "dave", "request", "broker-admin@b1", "--why", "the broker is down").Refused(t)
			r.ssh(t, "dave", "root@b1", "id").Want(t, 255)
			r.instead = strings.NewReplacer("db1", "b1")
			commands := readGuide(t, "deploy/break-glass.md").section(t, "Get in now").commands
			commands = append(commands, readGuide(t, page).section(t, "When all brokers are down").commands...)
			r.follow(t, guideSection{commands: commands})
			r.instead = strings.NewReplacer()
			r.wantBrokerIsBack(t)
		},
		"Stop a revision": func(t *testing.T, follow func()) {
			r.typeAs(t, "dave", "pim-ssh policy edit roles.root.longest=2h")
			follow()
		},
		"Make an urgent change": func(t *testing.T, follow func()) {
			r.typeAs(t, "dave", "pim-ssh policy propose")
			r.pim(t, "dave", "policy", "status").Want(t, 7)
			follow()
			r.pim(t, "dave", "policy", "status").Want(t, 0)
		},
	})
}

// wantBrokerIsBack checks that grants work again, and that the custodians' session on b1 is in frank's inbox for review.
func (r *guideReader) wantBrokerIsBack(t *testing.T) {
	t.Helper()
	wait.Within(t, "the broker to answer", time.Minute, func() bool { return r.pim(t, "alice", "status").Code == 0 })
	r.grant(t, "alice", "db-admin@db1", "10m", "bob")
	r.grant(t, "dave", "broker-admin@b1", "10m", "bob")
	for user, login := range map[string]string{"alice": "postgres@db1", "dave": "root@b1"} {
		wait.Within(t, user+" to log in as "+login, time.Minute, func() bool { return r.ssh(t, user, login, "id").Code == 0 })
	}
	r.approve(t, r.ask(t, "frank", "auditor", "10m"), "carol")
	wait.Within(t, "the custodians' session in frank's inbox", time.Minute, func() bool {
		return strings.Contains(r.pim(t, "frank", "inbox").Out, "@b1")
	})
	r.pim(t, "frank", "audit", "verify").Want(t, 0)
}

// addRolesOf makes the reader's next policy edits add the roles from a guide's YAML block.
func (r *guideReader) addRolesOf(t *testing.T, page string) {
	t.Helper()
	roles := readGuide(t, page).policy
	r.edit = func(policy string) string { return strings.Replace(policy, "\nroles:\n", "\n"+roles, 1) }
}
