//go:build lab && slow && platforms

package lab

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/packaging/test/wait"
)

// forkedLab is a deployment whose policy forks.
type forkedLab struct{ *guideReader }

// In 0.5.0, two simultaneous changes locked every host. The upgrade and the runbook let users in again.
func TestHostsLockedByAPolicyForkRecoverWhenTheRunbookIsFollowed(t *testing.T) {
	parallel(t)
	f := forkedLab{newGuideReader(t, upRelease(t, release050.commit).Lab)}
	f.addSecondStewardWith050(t)
	f.Exec(t, "desk", "sh", "-ec", `install -D -o dave -m 600 /root/custodians/c1 /media/usb/c1
		install -D -o dave -m 600 /root/custodians/c2 /media/usb2/c2`).Want(t, 0)
	f.grant(t, "alice", "root@db1,web1", "1h", "bob", "carol")
	f.awaitLoginTo(t, "alice", "root@db1")

	runStep(t, "0.5.0 forks", f.forkByRace)
	runStep(t, "the upgrade alone lifts no stop", f.upgrade)
	runStep(t, "the runbook", f.resolve)
	runStep(t, "a race under rules 8 forks nothing", func(t *testing.T) {
		f.raceStewards(t, 10)
		if log := f.pim(t, "frank", "audit", "list").Want(t, 0).Out; strings.Count(log, "a second, different policy") != 1 {
			t.Errorf("want only the fork that 0.5.0 recorded:\n%s", log)
		}
		f.ssh(t, "alice", "root@db1", "true").Want(t, 0)
	})
	runStep(t, "a host on the other branch joins again", f.rejoin)
}

// addSecondStewardWith050 is addSecondSteward in the spelling of that release.
func (f forkedLab) addSecondStewardWith050(t *testing.T) {
	t.Helper()
	f.As(t, "dave", "sh", "-ec", `sed -i 's/people: \[dave]/people: [carol, dave]/' policy.yaml
		pim-ssh policy sign policy.yaml --yes --allow-unreadable --out next
		pim-ssh policy apply next`).Want(t, 0)
	f.Exec(t, "desk", "install", "-o", "carol", "/home/dave/policy.yaml", "/home/carol").Want(t, 0)
}

func (f forkedLab) forkByRace(t *testing.T) {
	f.As(t, "dave", "sh", "-c", `for round in $(seq 100); do
		printf 'db1\nweb1\n' | xargs -P 2 -I HOST pim-ssh host label HOST round=r$round --yes >race.log 2>&1
		grep 'same revision number' race.log && exit
	done; cat race.log; exit 1`).Want(t, 0)
	for _, host := range []string{"db1", "web1"} {
		wait.Within(t, host+" to stop", timeout, func() bool {
			return strings.Contains(f.Journal(t, host, "pim-hostd"), "GRANTING HAS STOPPED")
		})
		f.ssh(t, "alice", "root@"+host, "true").Refused(t)
	}
}

func (f forkedLab) awaitDoctor(t *testing.T, words string) {
	t.Helper()
	wait.Within(t, "doctor to say: "+words, timeout, func() bool { return strings.Contains(f.pim(t, "dave", "doctor").Out, words) })
}

func (f forkedLab) upgrade(t *testing.T) {
	f.upgradePackages(t, "b1", "0.5.0", "pim-ssh-broker")
	f.upgradePackages(t, "desk", "0.5.0", "pim-ssh")
	f.awaitDoctor(t, "was signed twice, so brokers grant nothing")
	f.awaitDoctor(t, "Policy fork: all grants are refused on db1, web1")
	for _, host := range []string{"db1", "web1"} {
		f.upgradePackages(t, host, "0.5.0", "pim-ssh-host", "pim-ssh")
		wait.Within(t, host+"'s new agent to report its stop", timeout, func() bool {
			state := f.pim(t, "dave", "host", "list", host).Out
			return !strings.Contains(state, "0.5.0") && strings.Contains(state, "granting_stopped")
		})
		f.AwaitSSHD(t, host)
		f.ssh(t, "alice", "root@"+host, "true").Refused(t)
	}
	wantSaid(t, f.Exec(t, "db1", "pim-hostd", "doctor").Want(t, 1), "pim-hostd resolve-fork HASH")
	f.awaitDoctor(t, "Policy fork: all grants are refused on db1, web1")
}

func (f forkedLab) resolve(t *testing.T) {
	f.follow(t, readGuide(t, "operate/runbooks.md").section(t, forkRunbook))
	f.awaitLoginTo(t, "alice", "root@db1")
	f.awaitLoginTo(t, "alice", "root@web1")
	wait.Within(t, "doctor to name no fork", timeout, func() bool {
		doctor := f.pim(t, "dave", "doctor")
		return strings.Contains(doctor.Err, "rules version 8") && !strings.Contains(doctor.Out, "fork") // its only error
	})

	f.Reboot(t, "db1")
	f.grant(t, "erin", "db-admin@db1", "10m", "bob")
	f.awaitLoginTo(t, "erin", "postgres@db1")
}

// rejoin gives db1 a revision that the brokers never adopt, as a compromised broker could. It checks that the host
// recovers by enrolling again.
func (f forkedLab) rejoin(t *testing.T) {
	rival := f.As(t, "carol", "sh", "-ec", `pim-ssh policy show | sed 's/longest: 8h/longest: 7h/' >rival.yaml
		pim-ssh policy sign rival.yaml --out rival >&2; tail -n 1 rival`).Want(t, 0).Out
	number := strings.Count(string(f.Get(t, "desk", "/home/carol/rival")), "\n")
	f.Put(t, "db1", fmt.Sprintf("/var/lib/pim-ssh/host/policy/%08d.json", number), 0o600, []byte(strings.TrimSpace(rival)))
	f.Kill(t, "db1")
	hash := strings.TrimSpace(f.pim(t, "dave", "policy", "renew", "--yes").Want(t, 0).Out)
	f.Start(t, "db1")
	f.awaitDoctor(t, "Policy fork: all grants are refused on db1\n")

	wantSaid(t, f.Exec(t, "db1", "pim-hostd", "resolve-fork", hash).Want(t, 1), "on the other branch")
	f.ssh(t, "alice", "root@db1", "true").Refused(t)
	f.follow(t, readGuide(t, "operate/start-afresh.md").section(t, "A new machine-id"))
	f.grant(t, "bob", "root@db1", "10m", "carol", "gwen")
	f.awaitLoginTo(t, "bob", "root@db1")
	f.pim(t, "frank", "audit", "verify").Want(t, 0)
}
