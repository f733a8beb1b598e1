//go:build lab && platforms

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// twins are two hosts with the same software and jobs. db1 gets pim-ssh, and web1 stays as it is.
type twins struct {
	fullLab
	hasSudoRS, hasContainers bool
}

const dhcpLease = 30 * time.Second

func TestAdminTasksWorkUnderAGrantAsTheyDoWithoutPimSSH(t *testing.T) {
	t.Parallel()
	for system, records := range map[string][]string{
		"in-use": {"false", "required"}, "in-use-sudo-rs": {"false"}, "in-use-containers": {"required"},
	} {
		t.Run(system, func(t *testing.T) {
			parallel(t)
			s := newTwins(t, system)
			for _, record := range records {
				s.revise(t, "\nroles:\n", "\nroles:\n  record-"+record+": {hosts: any, accounts: [root, postgres, deploy],\n"+
					"    sudo: [{as: root, commands: [ALL]}], permit: [port-forwarding], eligible: [alice],\n"+
					"    approvals: {count: 1, from: [bob]}, longest: 1h, record: "+record+"}\n")
			}
			s.rollOut(t)
			for _, record := range records {
				if s.hasContainers {
					t.Run("containers", func(t *testing.T) { s.workWithContainers(t, "record-"+record) })
				}
				t.Run("record="+record, func(t *testing.T) { s.work(t, "record-"+record) })
			}
		})
	}
}

func newTwins(t *testing.T, system string) twins {
	s := twins{hasSudoRS: strings.HasSuffix(system, "sudo-rs"), hasContainers: strings.HasSuffix(system, "containers")}
	flags := []string{"--stock", "db1", "--stock", "web1", "--system", "db1=" + system, "--system", "web1=" + system,
		"--system", "desk=" + system}
	if s.hasSudoRS {
		flags = append(flags, "--unrecorded")
	}
	s.Lab = labtest.Up(t, flags...)

	leases := fmt.Sprintf("interface host0\nstart 10.77.0.100\nend 10.77.0.110\nmax_leases 10\nlease_file /dev/null\n"+
		"option subnet 255.255.255.0\noption lease %d\n", seconds(dhcpLease))
	for i, host := range bothHosts {
		mac := s.sh(t, host, "cat /sys/class/net/host0/address")
		leases += fmt.Sprintf("static_lease %s 10.77.0.%d\n", strings.TrimSpace(mac), 21+i)
	}
	s.Put(t, "desk", "/etc/udhcpd.conf", 0o644, []byte(leases))
	s.Put(t, "desk", "/srv/playbook.yml", 0o644, read(t, "testdata/inuse/playbook.yml"))
	s.Put(t, "desk", "/etc/ansible/ansible.cfg", 0o644,
		[]byte("[defaults]\ninterpreter_python = /usr/bin/python3\ninternal_poll_interval = 0.05\ntimeout = 60\n"))
	s.sh(t, "desk", `systemd-run -q busybox udhcpd -f; cd /root; ssh-keygen -q -N '' -t rsa -b 2048 -f cluster
		for key in job borg; do ssh-keygen -q -N '' -t ed25519 -f $key; done`)
	for _, host := range bothHosts {
		for _, key := range []string{"job.pub", "borg.pub", "cluster.pub"} {
			s.Put(t, host, "/root/keys/"+key, 0o644, s.Get(t, "desk", "/root/"+key))
		}
		s.sh(t, host, string(read(t, "testdata/inuse/host.sh")))
		if s.hasContainers {
			s.sh(t, host, string(read(t, "testdata/inuse/containers.sh")))
		}
	}
	return s
}

// rollOut installs pim-ssh on db1 as rollout.md describes. host.yaml gets only the lines that `pim-hostd observe`
// suggests.
func (s twins) rollOut(t *testing.T) {
	s.Put(t, "db1", "/root/host.deb", 0o644, read(t, packages(t)["pim-ssh-host"]))
	s.sh(t, "db1", "dpkg -i /root/host.deb; pim-hostd check")
	join := s.pim(t, "dave", "host", "add", "db1", "--label", "tier=db").Want(t, 0).Out
	s.sh(t, "db1", strings.Replace(join, " --enforce", "", 1))
	s.compare(t, jobs...)
	s.compare(t, task{in: "alice", line: "sudo id"}, task{in: "root", line: "id"})
	s.pasteObserved(t, "db1")
	t.Log(s.sh(t, "db1", "pim-hostd check-config; pim-hostd doctor; pim-hostd enforce"))
	s.AwaitSSHD(t, "db1")
	s.wantNoAccess(t, "alice", "db1", "root")
}

// work runs the everyday tasks on both hosts and compares the results, first while alice has a grant of role on db1, and
// then after it has ended.
func (s twins) work(t *testing.T, role string) {
	before := s.summariseHost(t, role)
	grant := s.grant(t, "alice", role+"@db1", "1h", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	s.compare(t, slices.Concat(jobs, tasks)...)
	done := slices.Clone(tasks)
	for _, r := range repairs {
		k := task{in: r.in, line: r.line, leaves: r.leaves}
		s.compare(t, k)
		done = append(done, k)
		for _, host := range bothHosts {
			s.awaitSuccess(t, host, "root", r.works)
		}
	}

	said := s.pim(t, "alice", "cancel", grant, "--wait", "1m").Want(t, 0).Err
	ended := time.Now()
	s.awaitLeftoverScan(t, grant)
	s.sh(t, "db1", "rm -f /tmp/cron-of-*")
	for _, r := range repairs {
		after := task{in: asService, line: r.works}
		if r.stopped != "" {
			after.differs = daemonsEnd
		}
		s.compare(t, after)
		wantWords(t, said, r.stopped)
		for _, host := range bothHosts {
			s.Exec(t, host, "sh", "-c", r.undo).Want(t, 0)
		}
	}
	s.wantNoAccess(t, "alice", "db1", "root")

	// The only proof that the host keeps its address is that it still has it after the DHCP lease would have expired.
	time.Sleep(time.Until(ended.Add(2 * dhcpLease)))
	wantWords(t, s.sh(t, "db1", "ip -4 address show host0"), "dynamic")
	s.compare(t, jobs...)
	s.awaitSuccess(t, "db1", "root", "test -e /tmp/cron-of-postgres -a -s /tmp/cron-of-borg")
	wantWords(t, s.pim(t, "alice", "show", grant).Want(t, 0).Out, "restarted DHCP client")
	s.sh(t, "db1", "pim-hostd doctor")
	s.wantReported(t, before, role, grant, done)
}

// workWithContainers compares the hosts under two grants. The first leaves only images and containers behind, and the
// second changes the runtimes' settings.
func (s twins) workWithContainers(t *testing.T, role string) {
	for _, all := range [][]task{containerTasks, containerSettings} {
		before := s.summariseHost(t, role)
		grant := s.grant(t, "alice", role+"@db1", "1h", "bob")
		s.awaitSuccess(t, "db1", "alice", "sudo -n true")
		s.compare(t, all...)
		t.Log(s.pim(t, "alice", "cancel", grant, "--wait", "1m").Want(t, 0).Err)
		s.compare(t, containerChecksAfterGrant...)
		s.wantReported(t, before, role, grant, all)
	}
}

func (s twins) run(t *testing.T, host string, k task) labtest.Result {
	switch k.in {
	case onDesk:
		return s.As(t, "alice", "env", "H="+host, "sh", "-c", k.line)
	case asJob:
		return s.Exec(t, "desk", "env", "-C", "/root", "H="+host, "SSH=ssh -o BatchMode=yes -i", "sh", "-c", k.line)
	case asService:
		return s.Exec(t, host, "env", "-C", "/", "sh", "-ec", k.line)
	}
	return s.ssh(t, "alice", k.in+"@"+host, k.line)
}

func (s twins) compare(t *testing.T, all ...task) {
	t.Helper()
	for _, k := range all {
		stock := s.run(t, "web1", k)
		ours := s.run(t, "db1", k)
		mustDiffer := k.differs != "" && (k.differs != onlyWithSudoRS || s.hasSudoRS)
		differs := ours.Code != stock.Code || ours.Out != stock.Out
		if stock.Code != 0 || differs != mustDiffer {
			t.Errorf("%s: %s\nlisted as different: %t\nstock: exit code %d\n%s%s\npim-ssh: exit code %d\n%s%s", k.in, k.line,
				mustDiffer, stock.Code, stock.Out, stock.Err, ours.Code, ours.Out, ours.Err)
		}
	}
}

const daemonsEnd = "A daemon"

// The manual's table has each difference that the tasks show, and no row that nothing shows.
func TestManualListsEverythingThatWorksDifferentlyUnderAGrant(t *testing.T) {
	_, section, _ := strings.Cut(string(read(t, "../doc/deploy/rollout.md")), "## What works differently\n")
	section, _, _ = strings.Cut(section, "\n## ")
	_, table, _ := strings.Cut(section, "|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")

	// A role with groups has its tests in groups_test.go, and rootless podman in endnotes_platforms_test.go. Cockpit is
	// not installed in the lab.
	known := []string{daemonsEnd, "`groups`", "Rootless podman", "Cockpit"}
	for _, k := range slices.Concat(tasks, containerTasks) {
		if k.differs != "" {
			known = append(known, k.differs)
		}
	}
	subjects := ""
	for row := range strings.Lines(table) {
		subject := strings.Split(row, "|")[1]
		subjects += subject
		if !slices.ContainsFunc(known, func(words string) bool { return strings.Contains(subject, words) }) {
			t.Errorf("no task shows this difference: %s", subject)
		}
	}
	wantWords(t, subjects, known...)
}
