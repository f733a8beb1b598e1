//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// TestCustodiansRestartABrokerThatIsUnderGrants follows deploy/admin-roles.md and deploy/broker-machines.md. So the
// broker's machine enrols inside an operator's window, and is entered after that window, while no broker runs.
func TestCustodiansRestartABrokerThatIsUnderGrants(t *testing.T) {
	parallel(t)
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--brokers", "1", "--hosts", "1", "--unrecorded"))
	labtest.WaitFor(t, "db1 to say which policies it reads", timeout, func() bool {
		return strings.Contains(r.pim(t, "dave", "host", "list").Out, "ready")
	})
	r.addRolesOf(t, "deploy/admin-roles.md")
	r.followGuide(t, "deploy/admin-roles.md", nil)

	r.givePackages(t, debs, "b1")
	// The lab's brokers run no sshd, and have no password for the console.
	r.Exec(t, "b1", "sh", "-ec", `systemctl unmask ssh sshd; systemctl start ssh
		echo "root:$(head -c 18 /dev/urandom | base64)" | chpasswd`).Want(t, 0)
	r.addRolesOf(t, "deploy/broker-machines.md")
	r.followGuide(t, "deploy/broker-machines.md", guideChecks{
		"2. Enrol one machine at a time": func(t *testing.T, follow func()) {
			window := r.ask(t, "dave", "operator", "1h")
			r.approve(t, window, "bob")
			follow()
			r.pim(t, "dave", "cancel", "--yes", r.values["r-7k2mq"]).Want(t, 0)
			r.pim(t, "dave", "cancel", "--yes", window).Want(t, 0)
		},
		"When all brokers are down": func(t *testing.T, follow func()) {
			r.Exec(t, "desk", "sh", "-ec", `mkdir -p /media/usb /media/usb2
				cp -r /home/dave/break-glass /root/custodians/c1 /media/usb; cp /root/custodians/c2 /media/usb2
				chmod -R a+rX /media`).Want(t, 0)
			r.Exec(t, "b1", "sh", "-ec", "systemctl kill -s KILL pim-brokerd; systemctl stop pim-brokerd").Want(t, 0)
			r.pim(t, "dave", "request", "broker-admin@b1", "--why", "the broker is down").Refused(t)
			r.ssh(t, "dave", "root@b1", "id").Want(t, 255)
			follow()
		},
	})

	labtest.WaitFor(t, "the broker to answer", time.Minute, func() bool { return r.pim(t, "alice", "status").Code == 0 })
	r.grant(t, "alice", "db-admin@db1", "10m", "bob")
	r.grant(t, "dave", "broker-admin@b1", "10m", "bob")
	for person, login := range map[string]string{"alice": "postgres@db1", "dave": "root@b1"} {
		labtest.WaitFor(t, person+" to log in as "+login, time.Minute, func() bool { return r.ssh(t, person, login, "id").Code == 0 })
	}
	r.approve(t, r.ask(t, "frank", "auditor", "10m"), "bob")
	labtest.WaitFor(t, "the custodians' session in frank's inbox", time.Minute, func() bool {
		return strings.Contains(r.pim(t, "frank", "inbox").Out, "@b1")
	})
	r.pim(t, "frank", "audit", "verify").Want(t, 0)
}

// addRolesOf has the reader merge a guide's YAML into the lab's policy. Its keys before roles replace the lab's own.
func (r *guideReader) addRolesOf(t *testing.T, page string) {
	t.Helper()
	settings, roles, _ := strings.Cut(readGuide(t, page).policy, "roles:\n")
	r.edit = func(policy string) string {
		for old := range strings.Lines(policy) {
			if key, _, _ := strings.Cut(old, ":"); strings.Contains("\n"+settings, "\n"+key+":") {
				policy = strings.Replace(policy, old, "", 1)
			}
		}
		return strings.Replace(policy, "\nroles:\n", "\n"+settings+"roles:\n"+roles, 1)
	}
}
