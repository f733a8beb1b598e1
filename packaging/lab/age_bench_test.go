//go:build lab && slow

package lab

import (
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

var (
	ageRevisions = flag.Int("age.revisions", 2000, "the number of revisions of BenchmarkAge's aged deployment")
	ageKeep      = flag.String("age.keep", "", "copy the files of BenchmarkAge's deployments to this `directory`")
	ageHold      = flag.Bool("age.hold", false, "leave BenchmarkAge's labs running until it is interrupted")
)

const (
	agentServices = "pim-hostd pim-uplink"
	brokerService = "pim-brokerd"
)

// readings are the results of one measurement, by metric.
type readings map[string]float64

// BenchmarkAge compares a deployment that has many revisions with one that has two, which is the floor. The rows that
// add revisions come last.
func BenchmarkAge(b *testing.B) {
	if *ageRevisions < 2 {
		b.Fatal("-age.revisions must be at least 2")
	}
	debs := packages(b)
	young := newAgedLab(b, debs, 2)
	aged := newAgedLab(b, debs, *ageRevisions)
	row := func(name string, pairs int, measure func(*agedLab, *testing.B) readings) {
		b.Run(name, func(b *testing.B) {
			reportPairs(b, pairs,
				func() readings { return measure(aged, b) },
				func() readings { return measure(young, b) })
		})
	}
	row("running-broker", 1, (*agedLab).runningBroker)
	row("catch-up", 1, (*agedLab).catchUp)
	row("running-agent", 1, (*agedLab).runningAgent)
	row("ssh", 15, (*agedLab).plainSSH)
	row("status", 15, (*agedLab).status)
	// The first key exchange is Debian's default. The lab uses the second, which hides much less of our own cost.
	b.Run("whole-login", func(b *testing.B) { aged.compareLogins(b, "sntrup761x25519-sha512@openssh.com") })
	b.Run("whole-login-curve25519", func(b *testing.B) { aged.compareLogins(b, "curve25519-sha256") })
	row("request", 9, (*agedLab).request)
	row("approve", 9, (*agedLab).approval)
	row("revoke", 5, (*agedLab).revocation)
	row("agent-start", 3, (*agedLab).agentStart)
	row("host-token", 1, (*agedLab).hostToken)
	row("host-join", 1, (*agedLab).hostJoin)
	// Only the first kill finds the files as the history left them: a start or a stop may tidy them.
	row("broker-kill", 1, (*agedLab).startAfterKill)
	row("broker-start", 5, (*agedLab).brokerStart)
	row("propose", 1, (*agedLab).proposeFile)
	row("user-join", 1, (*agedLab).userJoin)
	row("publish", 3, (*agedLab).publish)
	row("after-revision", 3, (*agedLab).afterRevision)

	if *ageKeep != "" {
		young.copyFiles(b, filepath.Join(*ageKeep, "young"))
		aged.copyFiles(b, filepath.Join(*ageKeep, "aged"))
	}
	if *ageHold {
		interrupted, stop := signal.NotifyContext(b.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		fmt.Printf("LAB=%s is young and LAB=%s is aged; to stop both: kill %d\n", young.Name(), aged.Name(), os.Getpid())
		<-interrupted.Done()
	}
}

// reportPairs runs measure and measureFloor, the baseline, pairs times each, alternating which goes first. For each
// metric it reports both medians and their ratio.
func reportPairs(b *testing.B, pairs int, measure, measureFloor func() readings) {
	values := map[string][]float64{}
	floors := map[string][]float64{}
	add := func(to map[string][]float64, r readings) {
		for metric, value := range r {
			to[metric] = append(to[metric], value)
		}
	}
	for i := range 2 * pairs {
		if i%4 == 0 || i%4 == 3 {
			add(floors, measureFloor())
		} else {
			add(values, measure())
		}
	}
	b.ReportMetric(0, "ns/op")
	for metric := range values {
		value := slices.Sorted(slices.Values(values[metric]))[pairs/2]
		floor := slices.Sorted(slices.Values(floors[metric]))[pairs/2]
		b.ReportMetric(value, metric)
		b.ReportMetric(floor, metric+"-floor")
		b.ReportMetric(value/floor, metric+"-ratio")
	}
}

// runningBroker measures the broker that has received all revisions since it started.
func (s *agedLab) runningBroker(b *testing.B) readings {
	r := s.measureUnits(b, "b1", brokerService)
	r["stored-MB"] = s.storedMB(b, "b1", "/var/lib/pim-ssh")
	r["history-MB"] = s.historyMB()
	return r
}

// runningAgent measures the agent that has received all revisions since it started.
func (s *agedLab) runningAgent(b *testing.B) readings {
	s.needGrant(b)
	r := s.measureUnits(b, "db1", agentServices)
	r["stored-MB"] = s.storedMB(b, "db1", "/var/lib/pim-ssh")
	return r
}

// catchUp measures the first command of a user who knows only revision 1.
func (s *agedLab) catchUp(b *testing.B) readings {
	return s.measureAs(b, "alice", "pim-ssh", "status")
}

// needGrant gives alice a grant on db1 unless she has one, and waits until she can log in. That implies that the host
// has received all revisions.
func (s *agedLab) needGrant(b *testing.B) {
	if s.hasGrant {
		return
	}
	s.grant(b, "alice", "db-admin@db1", "4h", "bob")
	s.hasGrant = true
	s.awaitLogin(b)
}

func (s *agedLab) awaitLogin(b *testing.B) {
	var last labtest.Result
	wait.Poll(5*time.Minute, func() bool {
		last = s.ssh(b, "alice", "postgres@db1", "true")
		return last.Code == 0
	})
	last.Want(b, 0)
}

func (s *agedLab) plainSSH(b *testing.B) readings {
	s.needGrant(b)
	return s.measureAs(b, "alice", sshLine("postgres@db1", "true")...)
}

// compareLogins measures an ssh login under a grant. The baseline is a user without pim-ssh who logs in to a stock host
// with a plain key.
func (s *agedLab) compareLogins(b *testing.B, keyExchange string) {
	s.needGrant(b)
	login := func(user, destination string) readings {
		return s.measureAs(b, user, "ssh", "-o", "BatchMode=yes", "-o", "KexAlgorithms="+keyExchange, destination, "true")
	}
	reportPairs(b, 15,
		func() readings { return login("alice", "postgres@db1") },
		func() readings { return login("mallory", "h3") })
}

func (s *agedLab) status(b *testing.B) readings {
	s.needGrant(b)
	return s.measureAs(b, "alice", "pim-ssh", "status")
}

// agedTarget is a role on a host that was enrolled halfway through the policy history.
const agedTarget = "db-admin@app050"

func (s *agedLab) request(b *testing.B) readings {
	got := s.As(b, "alice", "rusage", "pim-ssh", "request", agedTarget, "--for", "1h", "--why", b.Name(), "--no-wait")
	r := parseRusage(b, got)
	s.pim(b, "alice", "cancel", regexp.MustCompile(`r-[a-z2-7]{26}`).FindString(got.Err)).Want(b, 0)
	return r
}

func (s *agedLab) approval(b *testing.B) readings {
	id := s.ask(b, "alice", agedTarget, "1h")
	r := s.measureAs(b, "bob", "pim-ssh", "approve", "--yes", id)
	s.pim(b, "alice", "cancel", grantOf(id)).Ended(b)
	return r
}

// revocation measures `pim-ssh revoke`, including the wait for the host's confirmation.
func (s *agedLab) revocation(b *testing.B) readings {
	id := s.ask(b, "alice", "db-admin@db1", "1h")
	s.pim(b, "bob", "approve", "--yes", id).Want(b, 0)
	return s.measureAs(b, "dave", "pim-ssh", "revoke", grantOf(id), "--why", b.Name(), "--wait", "1m")
}

// proposeFile measures `policy propose` with a policy.yaml that was edited beforehand, and so might undo recent
// revisions.
func (s *agedLab) proposeFile(b *testing.B) readings {
	user := s.prepareJoiner(b)
	entry := fmt.Sprintf(`  %s: {keys: [%q]}`, user, keyOf(b, brokertest.Key(b)))
	s.As(b, "dave", "sed", "-i", "s|^people:$|&\\n"+entry+"|", "policy.yaml").Want(b, 0)
	return s.measureAs(b, "dave", "pim-ssh", "policy", "propose", "policy.yaml", "--yes")
}

// agentStart measures a restart of the agent. CPU time and memory also cover the first login, so that work which the
// agent defers is counted.
func (s *agedLab) agentStart(b *testing.B) readings {
	s.needGrant(b)
	took := s.Exec(b, "db1", "systemctl", "restart", "pim-hostd").Want(b, 0).Took
	s.awaitLogin(b)
	r := s.measureUnits(b, "db1", agentServices)
	r["wall-ms"] = ms(took)
	return r
}

func (s *agedLab) hostToken(b *testing.B) readings {
	s.pim(b, "dave", "status").Want(b, 0) // this fetches the revisions, so that they are not measured
	r := s.measureAs(b, "dave", "pim-ssh", "host", "token", "spare", "--out", "spare.token")
	r["token-MB"] = s.sum(b, "desk", "stat -c %s /home/dave/spare.token") / 1e6
	r["history-MB"] = s.historyMB()
	return r
}

// hostJoin measures the command that enrols web1, the agent that it starts, and how much the host receives and stores.
func (s *agedLab) hostJoin(b *testing.B) readings {
	command := slices.Insert(s.joinCommand(b, "web1", "tier=web"), 0, "rusage")
	before := s.receivedMB(b, "web1")
	r := parseRusage(b, s.Exec(b, "web1", command...))
	agent := s.measureUnits(b, "web1", agentServices)
	r["agent-cpu-ms"] = agent["cpu-ms"]
	r["agent-peak-MB"] = agent["peak-MB"]
	r["sent-MB"] = s.receivedMB(b, "web1") - before
	r["stored-MB"] = s.storedMB(b, "web1", "/var/lib/pim-ssh /etc/pim-ssh")
	r["history-MB"] = s.historyMB()
	return r
}

// userJoin measures a new user's first login. It runs on h3, which has no other traffic. The elapsed time includes the
// wait for the steward's command.
func (s *agedLab) userJoin(b *testing.B) readings {
	user := s.prepareJoiner(b)
	s.Exec(b, "h3", "useradd", "--create-home", user).Want(b, 0)
	add := []string{"pim-ssh", "user", "add", user, "--role", "db-admin", "--policy", "policy.yaml", "--yes"}
	login := strings.Fields(s.As(b, "dave", append(add, "--no-wait")...).Want(b, 0).Out)

	var output strings.Builder
	steward := s.Command(append([]string{"as", "dave", "--"}, add...)...)
	steward.Stderr = &output
	if err := steward.Start(); err != nil {
		b.Fatal(err)
	}
	defer func() {
		if b.Failed() {
			_ = syscall.Kill(-steward.Process.Pid, syscall.SIGKILL) // it may still be waiting for the key
		}
		if err := steward.Wait(); err != nil {
			b.Errorf("user add: %v\n%s", err, &output)
		}
	}()

	before := s.receivedMB(b, "h3")
	r := parseRusage(b, s.ExecAs(b, "h3", user, slices.Concat([]string{"rusage"}, login, []string{"--yes"})...))
	r["sent-MB"] = s.receivedMB(b, "h3") - before
	r["stored-MB"] = s.storedMB(b, "h3", "/home/"+user)
	r["history-MB"] = s.historyMB()
	return r
}

// prepareJoiner brings dave's policy.yaml up to date, and returns an unused name.
func (s *agedLab) prepareJoiner(b *testing.B) string {
	s.pim(b, "dave", "policy", "show", "--replace", "--out", "policy.yaml").Want(b, 0)
	s.joiners++
	return fmt.Sprint("joiner", s.joiners)
}

// publish measures a steward's command that adds a user, and what its revision costs the broker and an agent.
func (s *agedLab) publish(b *testing.B) readings {
	user := s.prepareJoiner(b)
	s.Put(b, "desk", "/srv/joiner.pub", 0o644, []byte(keyOf(b, brokertest.Key(b))))
	brokerBefore := s.settledCPU(b, "b1", brokerService)
	agentBefore := s.settledCPU(b, "db1", agentServices)
	r := s.measureAs(b, "dave", "pim-ssh", "user", "add", user, "--keys", "/srv/joiner.pub",
		"--group", "engineers", "--policy", "policy.yaml", "--yes")
	r["broker-cpu-ms"] = s.settledCPU(b, "b1", brokerService) - brokerBefore
	r["agent-cpu-ms"] = s.settledCPU(b, "db1", agentServices) - agentBefore
	return r
}

// afterRevision measures the first ssh after a revision, the command that fetches the revision, and the next ssh.
func (s *agedLab) afterRevision(b *testing.B) readings {
	s.status(b)
	s.publish(b)
	r := readings{}
	r["ssh-cpu-ms"] = s.plainSSH(b)["cpu-ms"]
	r["status-cpu-ms"] = s.status(b)["cpu-ms"]
	r["next-ssh-cpu-ms"] = s.plainSSH(b)["cpu-ms"]
	return r
}

func (s *agedLab) startAfterKill(b *testing.B) readings {
	s.Kill(b, "b1")
	s.Exec(b, "b1", "systemctl", "unmask", "--runtime", "pim-brokerd").Want(b, 0)
	return s.brokerStart(b)
}

// brokerStart measures the time until the broker is ready. CPU time and memory also cover a user's first command.
func (s *agedLab) brokerStart(b *testing.B) readings {
	s.Exec(b, "b1", "systemctl", "stop", "pim-brokerd").Want(b, 0)
	took := s.Exec(b, "b1", "systemctl", "start", "pim-brokerd").Want(b, 0).Took
	s.pim(b, "dave", "status").Want(b, 0)
	r := s.measureUnits(b, "b1", brokerService)
	r["wall-ms"] = ms(took)
	r["stored-MB"] = s.storedMB(b, "b1", "/var/lib/pim-ssh")
	return r
}

// measureAs measures a user's command on desk, with its child processes.
func (s *agedLab) measureAs(b *testing.B, user string, command ...string) readings {
	b.Helper()
	return parseRusage(b, s.As(b, user, append([]string{"rusage"}, command...)...))
}

func parseRusage(b *testing.B, got labtest.Result) readings {
	b.Helper()
	var wall, cpu, peak float64
	if _, err := fmt.Sscan(got.Want(b, 0).Out, &wall, &cpu, &peak); err != nil {
		b.Fatal(err)
	}
	return readings{"wall-ms": wall, "cpu-ms": cpu, "peak-MB": peak}
}

// measureUnits waits until systemd units are idle, and returns their CPU time and memory. Of the memory metrics, only
// anon-MB excludes mapped files, such as the programs and the broker's databases.
func (s *agedLab) measureUnits(b *testing.B, machine, units string) readings {
	b.Helper()
	const script = `for pid in $(systemctl show -P MainPID %s); do awk '/^%s:/ { print $2 }' /proc/$pid/status; done`
	r := readings{"cpu-ms": s.settledCPU(b, machine, units)}
	for metric, field := range map[string]string{"peak-MB": "VmHWM", "rss-MB": "VmRSS", "anon-MB": "RssAnon"} {
		r[metric] = s.sum(b, machine, fmt.Sprintf(script, units, field)) * 1024 / 1e6
	}
	return r
}

// settledCPU waits until systemd units are idle, and returns their CPU time since they started, in milliseconds.
func (s *agedLab) settledCPU(b *testing.B, machine, units string) float64 {
	b.Helper()
	const window = 500 * time.Millisecond
	const idleShare = 0.02
	used := func() float64 { return s.sum(b, machine, "systemctl show -P CPUUsageNSec "+units) / 1e6 }
	var now float64
	wait.Within(b, units+" to be idle", 5*time.Minute, func() bool {
		before := used()
		time.Sleep(window)
		now = used()
		return now-before < idleShare*ms(window)
	})
	return now
}

func (s *agedLab) historyMB() float64 { return float64(s.historyBytes) / 1e6 }

// receivedMB returns how many megabytes a machine's network interface has received, including TLS and TCP overhead.
func (s *agedLab) receivedMB(b *testing.B, machine string) float64 {
	return s.sum(b, machine, `awk '$1 == "host0:" { print $2 }' /proc/net/dev`) / 1e6
}

func (s *agedLab) storedMB(b *testing.B, machine, dirs string) float64 {
	return s.sum(b, machine, "du -s -B1 "+dirs+" | cut -f1") / 1e6
}

// sum adds up the numbers that a script prints.
func (s *agedLab) sum(b *testing.B, machine, script string) (total float64) {
	b.Helper()
	for field := range strings.FieldsSeq(s.Exec(b, machine, "sh", "-ec", script).Want(b, 0).Out) {
		number, err := strconv.ParseFloat(field, 64)
		if err != nil {
			b.Fatal(err)
		}
		total += number
	}
	return total
}

// copyFiles copies the files of the broker, db1 and the users, for profiling.
func (s *agedLab) copyFiles(b *testing.B, dir string) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		b.Fatal(err)
	}
	for machine, path := range map[string]string{"b1": "var/lib/pim-ssh", "db1": "var/lib/pim-ssh", "desk": "home"} {
		tool(b, "cp", "-aT", filepath.Join(s.Tree(b, machine), path), filepath.Join(dir, machine))
	}
}
