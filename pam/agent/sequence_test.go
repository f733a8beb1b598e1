//go:build root && onhost

// The tests in packaging/lab compile this file, and run it as root on a real host whose PID 1 is systemd.
package agent

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	sd "github.com/coreos/go-systemd/v22/dbus"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// real is an agent that uses this machine's systemd, with a model of the grants that should be open.
type real struct {
	t     *testing.T
	world *brokertest.Deployment
	clock *hosttest.FakeClock
	log   *hosttest.Journal
	dir   string
	agent *testAgent
	rand  *mathrand.Rand

	live map[broker.Stem]broker.Dossier // the model: exactly these grants should be open
	runs map[broker.Stem][]*exec.Cmd    // the processes that run under each grant
	dead []*exec.Cmd                    // the processes that should have ended with their grants
}

// TestRandomSequencesOfGrantsAndRestartsLeaveCorrectHostState opens and ends grants, starts runs, shows dossiers that
// open nothing, and restarts the agent, in random order. After each step the machine has exactly the rules, records,
// units, timers and processes that it should.
func TestRandomSequencesOfGrantsAndRestartsLeaveCorrectHostState(t *testing.T) {
	count, err := strconv.Atoi(os.Getenv("PIM_SEQUENCES"))
	if err != nil {
		t.Fatalf("PIM_SEQUENCES: how many? %v", err)
	}
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	r := &real{t: t, world: brokertest.New(t, nil), clock: &hosttest.FakeClock{}, log: &hosttest.Journal{}, dir: t.TempDir(),
		rand: mathrand.New(mathrand.NewPCG(seed, 0)),
		live: map[broker.Stem]broker.Dossier{}, runs: map[broker.Stem][]*exec.Cmd{}}
	if _, err := r.agentDir().Enrol(r.world.HostToken("db1", map[string]string{"tier": "db"}), hosttest.MachineID, statement.Ed25519,
		rand.Reader); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(r.dir, "enforcing"), 0o755); err != nil {
		t.Fatal(err)
	}
	r.start()
	steps := map[string]int{}
	for n := range count {
		var did []string
		for range 1 + r.rand.IntN(3) {
			did = append(did, r.step())
			steps[did[len(did)-1]]++
		}
		if n == count-1 {
			for stem := range maps.Clone(r.live) {
				r.end(stem)
			}
		}
		r.settle()
		if diff := cmp.Diff(r.want(), r.found()); diff != "" {
			t.Fatalf("sequence %d, after %v (-want +found):\n%s\n%s", n, did, diff, tail(r.log.String()))
		}
	}
	t.Logf("%d sequences: %v", count, steps)
}

func tail(text string) string { return text[max(0, len(text)-4000):] }

func (r *real) agentDir() *storage.AgentDir {
	s, err := storage.NewAgentDir(filepath.Join(r.dir, "host"), r.log.Logger(), r.clock.Wall)
	if err != nil {
		r.t.Fatal(err)
	}
	return s
}

// start starts a new agent, which takes over the state that the previous one left.
func (r *real) start() {
	r.t.Helper()
	trees, err := system.Hierarchies("/sys/fs/cgroup")
	if err != nil {
		r.t.Fatal(err)
	}
	monotonic := func() time.Duration {
		var now unix.Timespec
		_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now)
		return time.Duration(now.Nano())
	}
	m := &machine{Machine: &hosttest.Machine{T: r.t, Dir: r.dir, Clock: r.clock, Log: r.log, BootID: "boot-1"},
		limits: ledger.DefaultLimits(), trees: trees, units: expiry.Systemd{Hierarchies: trees, Monotonic: monotonic,
			Sleep: "/usr/bin/sleep", Systemctl: "/usr/bin/systemctl", Rm: "/usr/bin/rm"}}
	r.agent = m.startAgent()
}

// step takes one random action, and returns its description.
func (r *real) step() string {
	stems := slices.Sorted(maps.Keys(r.live))
	switch n := r.rand.IntN(12); {
	case len(stems) == 0 || (n < 4 && len(stems) < 8):
		return r.open(false)
	case n < 8:
		r.end(stems[r.rand.IntN(len(stems))])
		return "end"
	case n == 8:
		return r.run(stems[r.rand.IntN(len(stems))])
	case n == 9:
		return r.open(true)
	case n == 10:
		again := r.live[stems[r.rand.IntN(len(stems))]]
		if err := r.agent.takeGrant(again); err != nil {
			r.t.Fatal(err)
		}
		return "shown again"
	default:
		r.settle() // finish pending work first, so that the new agent finds a settled machine
		if err := r.agent.Close(); err != nil {
			r.t.Fatal(err)
		}
		r.start()
		return "restart"
	}
}

// open sends the agent a new grant. If ended is true, the grant is already revoked.
func (r *real) open(ended bool) string {
	person := []statement.Person{"alice", "erin"}[r.rand.IntN(2)]
	d := r.world.Dossier(person, "db-admin", "db1", 3600, brokertest.Key(r.t), "bob")
	if person == "alice" && r.rand.IntN(3) == 0 {
		d = r.world.Dossier(person, "root", "db1", 3600, brokertest.Key(r.t), "bob", "carol")
	}
	if ended {
		d.Ended = &broker.Ended{How: broker.EndedByRevoke, At: brokertest.Now()}
	} else {
		r.live[d.Stem()] = d
	}
	if err := r.agent.takeGrant(d); err != nil {
		r.t.Fatal(err)
	}
	return map[bool]string{false: "open", true: "open what has ended"}[ended]
}

func (r *real) end(stem broker.Stem) {
	how := []storage.EndedHow{"revoke", "return"}[r.rand.IntN(2)]
	if err := r.agent.takeEnded(r.live[stem].Request.Hash(),
		storage.Tombstone{How: how, At: brokertest.Now()}); err != nil {
		r.t.Fatal(err)
	}
	delete(r.live, stem)
	r.dead = append(r.dead, r.runs[stem]...)
	delete(r.runs, stem)
}

// run starts a process under an open grant.
func (r *real) run(stem broker.Stem) string {
	r.settle()
	c := exec.Command("/bin/sleep", "600")
	if r.rand.IntN(2) == 0 {
		c = exec.Command("/bin/sh", "-c", "trap '' TERM HUP; sleep 600; true")
	}
	if err := c.Start(); err != nil {
		r.t.Fatal(err)
	}
	go func() { _ = c.Wait() }()
	cgroup, exists := r.agent.cgroupOf(stem)
	if !exists {
		r.t.Fatalf("%s has no cgroup", stem)
	}
	s, err := r.agent.sessions.start(system.Session{Stem: stem, Grants: []broker.Stem{stem},
		Process: system.Process{PID: c.Process.Pid}, Service: "sudo", Account: "postgres"}, cgroup)
	if err == nil {
		err = r.agent.sessions.finishStart(s, 1)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.runs[stem] = append(r.runs[stem], c)
	return "run"
}

// settle calls reconcile until the loop has nothing left to do.
func (r *real) settle() {
	r.t.Helper()
	atRest := func() bool {
		if r.agent.reconcile(context.Background()) < 500*time.Millisecond {
			return false
		}
		for stem := range r.live {
			if e := r.agent.windows.find(stem); e == nil || e.open == nil {
				return false
			}
		}
		for _, stem := range r.agent.windows.onMachine() {
			if _, lives := r.live[stem]; !lives {
				return false // systemd did not answer in time, and the agent will retry
			}
		}
		return true
	}
	if !wait.Poll(2*time.Minute, atRest) { // a long timeout, because four lab machines share two cores
		r.t.Fatalf("the loop never becomes idle\n%s", tail(r.log.String()))
	}
}

// machineState describes the files, units and processes that exist for grants.
type machineState map[string]string

// want returns the state that the machine should have according to the model. That state has no Unix group memberships.
func (r *real) want() machineState {
	w := machineState{}
	for stem, d := range r.live {
		g, err := broker.Prove(r.world.Chain, d)
		if err != nil {
			r.t.Fatal(err)
		}
		dir := r.t.TempDir()
		if err := r.agent.config.Tools.WriteRules(r.t.Context(), dir, g); err != nil {
			r.t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(dir, stem.SudoersFile()))
		if err != nil {
			r.t.Fatal(err)
		}
		w["rule "+stem.SudoersFile()] = string(text)
		w["record "+string(stem)+".json"] = ""
		w[stem.Unit()] = "active"
		for _, timer := range []string{"-last.timer", "-end.timer"} {
			w[stem.Principal()+timer] = "active"
		}
		for _, c := range r.runs[stem] {
			w["process "+strconv.Itoa(c.Process.Pid)] = stem.Unit()
		}
	}
	return w
}

func (r *real) found() machineState {
	f := machineState{}
	for kind, dir := range map[string]string{"rule": sudoersDir, "record": openDir, "group": "../../../run/userdb"} {
		entries, _ := os.ReadDir(filepath.Join(r.dir, "run", dir))
		for _, e := range entries {
			f[kind+" "+e.Name()] = ""
			if kind == "rule" {
				text, err := os.ReadFile(filepath.Join(r.dir, "run", dir, e.Name()))
				if err != nil {
					r.t.Fatal(err)
				}
				f[kind+" "+e.Name()] = string(text)
			}
		}
	}
	c, err := sd.NewSystemdConnectionContext(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.Close()
	units, err := c.ListUnitsByPatternsContext(r.t.Context(), nil, []string{"pim-g-*"})
	if err != nil {
		r.t.Fatal(err)
	}
	for _, u := range units {
		if (!strings.HasSuffix(u.Name, "-end.service") && !strings.HasSuffix(u.Name, "-last.service")) ||
			u.ActiveState != "inactive" {
			f[u.Name] = u.ActiveState
		}
	}
	all := slices.Clone(r.dead)
	for _, runs := range r.runs {
		all = append(all, runs...)
	}
	for _, run := range all {
		state, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", run.Process.Pid))
		if err != nil || strings.Contains(string(state), ") Z ") || strings.Contains(string(state), ") X ") {
			continue // the process has exited, but may not be reaped yet
		}
		if group, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", run.Process.Pid)); err == nil {
			_, unit, _ := strings.Cut(string(group), "/system.slice/")
			unit, _, _ = strings.Cut(unit, "/")
			f["process "+strconv.Itoa(run.Process.Pid)] = unit
		}
	}
	r.dead = nil
	return f
}
