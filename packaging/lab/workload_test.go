//go:build lab && slow

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// poolHost is the name under which the machine web1 joins the pool.
const poolHost = "app-web1"

// workloadHosts are the two hosts of the test. db1 is Debian 13 with sssd, enrolled by an operator, and web1 is Debian
// 12 in a pool.
var workloadHosts = []struct{ machine, name string }{{"db1", "db1"}, {"web1", poolHost}}

const workloadPolicy = `
recordings: {recipients: [%q], keep: 30d}
pools:
  app: {keys: [%q], names: "app-*", labels: {tier: app}, networks: [10.77.0.0/24], most: 1}
roles:
  own: {hosts: any, own_account: create, sudo: [{as: root, commands: [ALL]}], eligible: ["corp:dba"],
    approvals: {count: 1, from: [approvers]}, longest: 1h}
  shell: {hosts: any, own_account: open, eligible: [alice], approvals: {count: 1, from: [approvers]}, longest: 1h}
  recorded: {hosts: any, accounts: [root], sudo: [{as: root, commands: [ALL]}], eligible: [alice],
    approvals: {count: 1, from: [approvers]}, longest: 1h, record: true}
  release: {hosts: {labels: {tier: app}}, accounts: [deploy], eligible: [erin], by_label: true,
    approvals: {count: 1, from: [approvers]}, longest: 1h}
`

// workload is one stage of the test, with its own grants.
type workload struct {
	fullLab
	began        statement.Time
	logins, runs map[string]int // by host: how many succeeded, which is the minimum that its log must have
}

// Every login and sudo run in the hosts' own logs is in audit grants and in audit evidence, or lies in a gap that their
// verdicts name. workloadlogs_helpers_test.go compares them.
func TestNoLoginOrSudoRunIsSilentlyMissingFromTheAuditLog(t *testing.T) {
	labtest.InstallTrees(t, "directory")
	parallel(t)
	s := fullLab{labtest.Up(t, "--directory", "--system", "web1=bookworm")}
	s.setUpWorkload(t)
	for _, stage := range []struct {
		name string
		run  func(*workload, *testing.T)
		want accounting
	}{
		{"no faults", (*workload).work, allVerified},
		{"a cut network and a reboot", (*workload).cutAndReboot, allVerified},
		{"a killed agent", (*workload).killAgents, listedOrInGap},
		{"a full disk", (*workload).onFullDisks, allListed},
		{"a power cut with a full disk and a cut network", (*workload).losePower, someInGap},
	} {
		t.Run(stage.name, func(t *testing.T) {
			w := &workload{s, statement.TimeOf(time.Now()), map[string]int{}, map[string]int{}}
			cancel := w.openGrants(t)
			stage.run(w, t)
			cancel()
			w.check(t, stage.want)
		})
	}
}

// setUpWorkload enrols web1 again as a pool host, and removes alice's own key from both hosts, so that she needs a grant
// to log in.
func (s fullLab) setUpWorkload(t *testing.T) {
	s.pim(t, "dave", "host", "remove", "web1", "--why", "it joins the pool", "--yes").Want(t, 0)
	recipient := s.pim(t, "frank", "audit", "keygen", "--quiet", "recordings.key").Want(t, 0).Out
	poolKey := s.As(t, "dave", "sh", "-ec", "ssh-keygen -q -t ed25519 -N '' -f pool.key; cat pool.key.pub").Want(t, 0).Out
	s.revise(t, "\nroles:\n", fmt.Sprintf(workloadPolicy, strings.TrimSpace(recipient), strings.TrimSpace(poolKey)))
	s.pim(t, "dave", "policy", "chain", "--out", "pool.chain").Want(t, 0)

	s.Exec(t, "web1", "sh", "-ec", `systemctl disable --now pim-hostd.socket pim-hostd
		rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh
		pim-hostd release; rm -r /var/lib/pim-ssh/host`).Want(t, 0)
	s.AwaitSSHD(t, "web1")
	s.Put(t, "web1", "/etc/pim-ssh/chain", 0o644, s.Get(t, "desk", "/home/dave/pool.chain"))
	s.Put(t, "web1", "/etc/pim-ssh/pool.key", 0o600, s.Get(t, "desk", "/home/dave/pool.key"))
	s.Put(t, "web1", "/etc/pim-ssh/host.yaml", 0o644, []byte("pool: {name: app, chain: /etc/pim-ssh/chain, key: /etc/pim-ssh/pool.key}\n"))
	s.onWorkloadHosts(t, "rm ~alice/.ssh/authorized_keys")
	s.Exec(t, "web1", "pim-hostd", "enrol", "--pool").Want(t, 0)
	wait.Within(t, "both hosts to be ready", timeout, func() bool {
		return strings.Count(s.pim(t, "dave", "host", "list", "-o", "json").Out, `"granting":true`) == len(workloadHosts)
	})

	directoryLab{s}.login(t, "zoe")
	s.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0)
	s.pim(t, "erin", "login", "--setup", "--no-sso").Want(t, 0)
}

func (s fullLab) onWorkloadHosts(t *testing.T, script string) {
	t.Helper()
	for _, h := range workloadHosts {
		s.Exec(t, h.machine, "sh", "-ec", script).Want(t, 0)
	}
}

// openGrants gets the grants for a stage, and waits until the hosts have opened them. The returned function ends them.
func (w *workload) openGrants(t *testing.T) (cancel func()) {
	const both = "@db1," + poolHost
	grants := []struct{ user, target, id string }{
		{user: "zoe", target: "own" + both}, {user: "alice", target: "shell" + both},
		{user: "alice", target: "recorded" + both}, {user: "erin", target: "release@tier=app"},
	}
	for i, g := range grants {
		grants[i].id = w.grant(t, g.user, g.target, "20m", "carol")
	}
	for _, g := range grants {
		for _, h := range workloadHosts {
			if h.name == poolHost || strings.HasSuffix(g.target, both) {
				w.awaitSuccess(t, h.machine, "root", "journalctl -u pim-hostd | grep 'grant open.*"+g.id+"'")
			}
		}
	}
	return func() {
		for _, g := range grants {
			w.pim(t, g.user, "cancel", g.id).Ended(t)
		}
	}
}

// work makes a break-glass login and a login for each grant on both hosts, some of them with a sudo run.
func (w *workload) work(t *testing.T) {
	for _, h := range workloadHosts {
		w.breakGlass(t, h.machine, h.name)
		w.workOn(t, h.name)
	}
}

func (w *workload) workOn(t *testing.T, host string) {
	if host == poolHost {
		w.logIn(t, "erin", "deploy", host, false)
	}
	w.logIn(t, "alice", "root", host, false)
	w.logIn(t, "alice", "alice", host, true) // a recorded sudo run in another grant's login
	w.logIn(t, "zoe", "zoe", host, true)
}

// uniqueSudo returns a command line that no other run has.
func uniqueSudo() string { return fmt.Sprint("sudo -n /usr/bin/echo ", time.Now().UnixNano()) }

// logIn logs a user in to an account on a host, and counts the login and any sudo run. It retries, because a host that
// has just started may not be ready.
func (w *workload) logIn(t *testing.T, user, account, host string, withSudo bool) {
	t.Helper()
	var got labtest.Result
	if !wait.Poll(timeout, func() bool {
		line := "echo hello"
		if withSudo {
			line = uniqueSudo()
		}
		got = w.ssh(t, user, account+"@"+host, line)
		return got.Code == 0
	}) {
		got.Want(t, 0)
	}
	w.logins[host]++
	if withSudo {
		w.runs[host]++
	}
}

func (w *workload) breakGlass(t *testing.T, machine, host string) {
	t.Helper()
	w.Exec(t, "desk", slices.Concat(custodiansSSH, []string{"-i", "/root/custodians/c1", "-i", "/root/custodians/c2",
		"breakglass@" + machine, uniqueSudo()})...).Want(t, 0)
	w.logins[host]++
	w.runs[host]++
}

const (
	stopAgent  = "systemctl stop pim-hostd.socket pim-hostd\n"
	startAgent = "systemctl start pim-hostd.socket pim-hostd\n"
	fillDisk   = "! cat /dev/zero >>/mnt/filler"
)

func (w *workload) cutFromBroker(t *testing.T) {
	for _, h := range workloadHosts {
		w.CutTo(t, h.machine, "b1")
	}
}

// powerCycle switches both hosts off and on again, which also restores their network.
func (w *workload) powerCycle(t *testing.T) {
	w.onWorkloadHosts(t, "journalctl --sync")
	for _, h := range workloadHosts {
		w.KillMachine(t, h.machine)
		w.Start(t, h.machine)
	}
	for _, h := range workloadHosts {
		w.AwaitSSHD(t, h.machine)
	}
}

func (w *workload) cutAndReboot(t *testing.T) {
	w.cutFromBroker(t)
	w.work(t)
	w.onWorkloadHosts(t, stopAgent) // as a shutdown does
	w.powerCycle(t)
	w.work(t)
}

// killAgents kills each agent right after a sudo run, before it has reported that.
func (w *workload) killAgents(t *testing.T) {
	for _, h := range workloadHosts {
		w.workOn(t, h.name)
		w.Kill(t, h.machine)
		w.ssh(t, "alice", "root@"+h.name, "true").Refused(t)
		w.ExecAs(t, h.machine, "alice", "sh", "-c", uniqueSudo()).Refused(t)
		w.breakGlass(t, h.machine, h.name)
		w.Start(t, h.machine)
		w.workOn(t, h.name)
	}
}

// onFullDisks runs the workload while the hosts' state directories are full. It leaves them on the small disks, with
// free space again.
func (w *workload) onFullDisks(t *testing.T) {
	w.onWorkloadHosts(t, stopAgent+"mount -t tmpfs -o size=96m,mode=755 small /mnt; cp -a /var/lib/pim-ssh/. /mnt\n"+
		"mount --bind /mnt /var/lib/pim-ssh\n"+startAgent)
	for _, h := range workloadHosts {
		w.logIn(t, "zoe", "zoe", h.name, false)
	}
	w.onWorkloadHosts(t, fillDisk)
	w.work(t)
	for _, h := range workloadHosts {
		w.awaitJournal(t, h.machine, "pim-hostd", "cannot write to the state directory")
	}
	w.onWorkloadHosts(t, "rm /mnt/filler")
}

// losePower makes the hosts really lose reports, by cutting the power while they can neither save nor send them.
func (w *workload) losePower(t *testing.T) {
	w.cutFromBroker(t)
	w.onWorkloadHosts(t, fillDisk)
	w.work(t)
	// The small disk is in memory, so copy its files to where the next boot finds them. Exit code 24 means that the
	// running agent deleted one meanwhile.
	w.onWorkloadHosts(t, `unshare --mount sh -ec 'umount -l /var/lib/pim-ssh
		rsync -aI --delete --exclude /filler /mnt/ /var/lib/pim-ssh || [ $? = 24 ]'`)
	commandsAreOverdue := time.Now().Add(32 * time.Second)
	w.powerCycle(t)
	w.work(t)
	// The start of a sudo run may have survived without its command. Auditors expect that command until the host signs
	// a report 30 seconds later, so the grants must not end before then.
	wait.Within(t, "the lost commands to be overdue", timeout, func() bool { return time.Now().After(commandsAreOverdue) })
}
