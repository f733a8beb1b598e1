//go:build lab

package lab

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// sampleRows returns all rows of a table under `make soak`. Otherwise it returns one random row of each kind, chosen by
// LAB_SEED. Rows are of the same kind if the product decides them in the same way.
func sampleRows[T any](t testing.TB, rows []T, kind func(T) string) []T {
	t.Helper()
	if soak.On {
		return rows
	}
	random := mathrand.New(mathrand.NewPCG(randomSeed(t), uint64(len(rows))))
	var picked []T
	seen := map[string]bool{}
	for _, i := range random.Perm(len(rows)) {
		if k := kind(rows[i]); !seen[k] {
			seen[k] = true
			picked = append(picked, rows[i])
		}
	}
	if len(picked) == 0 {
		t.Fatal("an empty table proves nothing")
	}
	return picked
}

// timeout is the usual limit for a wait. It is generous, because the computer may be busy with other work.
const timeout = time.Minute

// hostLab gives one test its own hosts, which run the agent but have no broker. The test has all private keys of the
// deployment, so it signs messages itself and writes them to a host's spool. All hostLabs take their hosts from one
// shared lab, and each host starts with a clean disk.
type hostLab struct {
	*labtest.Lab
	pool       *hostPool
	deployment *brokertest.Deployment
	hosts      []string
	bootTime   time.Duration // how long the last boot of a host took
}

// hostPool lends the hosts of a shared lab to tests, one test per host at a time.
type hostPool struct {
	lab           labtest.Common
	flags         []string // the flags for `lab up`
	deployment    *brokertest.Deployment
	bobsSecondKey forgerSigner // a second key that the deployment's policy lists for bob
	securityKeys  securityKeys // the users' security keys in the deployment

	mu      sync.Mutex
	changed sync.Cond
	// waiting is the queue of tests that wait for hosts. It is served in order, so that a test that needs many hosts is
	// not starved by tests that need one.
	waiting []testing.TB
	free    []string        // unused hosts, the most recently used first, because those are enrolled
	saved   map[string]bool // the hosts that have a saved disk, enrolled and in enforce mode
}

// poolHosts are the ordinary hosts of the pool. hybridHost has a hybrid cgroup tree.
var poolHosts = []string{"db1", "web1", "h3", "h4", "h5", "h6", "h7", "h8", "h9", "h10"}

const hybridHost = "h11"

var pool = newPool(append([]string{hybridHost}, poolHosts...), "--hybrid", hybridHost)

// newPool returns a pool of hosts. The list must name every host in the pool's lab. flags are passed to `lab up`.
func newPool(hosts []string, flags ...string) *hostPool {
	p := &hostPool{free: hosts, saved: map[string]bool{},
		flags: append([]string{"--idle", "--brokers", "0", "--hosts", fmt.Sprint(len(hosts))}, flags...)}
	p.changed.L = &p.mu
	return p
}

// up boots the pool's lab on first use. It returns the lab and the deployment in which its hosts are enrolled.
func (p *hostPool) up(t testing.TB) (*labtest.Lab, brokertest.Deployment) {
	t.Helper()
	lab := p.lab.Up(t, p.flags...)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.deployment == nil {
		p.bobsSecondKey = brokertest.Key(t)
		p.securityKeys = newSecurityKeys()
		p.deployment = brokertest.New(t, func(doc *policy.Document) {
			addAttackRoles(t, doc, p.bobsSecondKey)
			addFactorRoles(t, doc, p.securityKeys)
			withGroups(doc)
		})
	}
	return lab, *p.deployment
}

// take waits until fits can pick hosts from the free ones, and reserves them. When the test ends, it switches them off
// and returns them to the pool.
func (p *hostPool) take(t testing.TB, lab *labtest.Lab, fits func(free []string) []string) []string {
	t.Helper()
	p.mu.Lock()
	var hosts []string
	for p.waiting = append(p.waiting, t); hosts == nil; {
		if p.waiting[0] == t {
			hosts = fits(p.free)
		}
		if hosts == nil {
			p.changed.Wait()
		}
	}
	p.waiting = p.waiting[1:]
	p.changed.Broadcast()
	p.free = slices.DeleteFunc(p.free, func(h string) bool { return slices.Contains(hosts, h) })
	p.mu.Unlock()
	t.Cleanup(func() {
		for _, h := range hosts {
			if t.Failed() {
				lab.Explain(t, h)
			}
			lab.KillMachine(t, h)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.free = append(hosts, p.free...)
		p.changed.Broadcast()
	})
	return hosts
}

// anyHosts returns a function for take that picks n free ordinary hosts, or nil if there are too few.
func anyHosts(n int) func([]string) []string {
	return func(free []string) []string {
		ordinary := slices.DeleteFunc(slices.Clone(free), func(h string) bool { return h == hybridHost })
		if len(ordinary) < n {
			return nil
		}
		return ordinary[:n]
	}
}

// onlyHybrid picks the host with a hybrid cgroup tree, when it is free.
func onlyHybrid(free []string) []string {
	if !slices.Contains(free, hybridHost) {
		return nil
	}
	return []string{hybridHost}
}

// newHostLab gives a test n freshly set up hosts, which are in enforce mode and have the label tier=db.
func newHostLab(t testing.TB, n int) *hostLab {
	t.Helper()
	s := newBareHostLab(t, anyHosts(n))
	for _, h := range s.hosts {
		s.bootEnforcing(t, h)
	}
	return s
}

// newBareHostLab reserves the hosts that fits picks from the shared pool, without booting them.
func newBareHostLab(t testing.TB, fits func([]string) []string) *hostLab {
	t.Helper()
	return pool.bareHostLab(t, fits)
}

func (p *hostPool) bareHostLab(t testing.TB, fits func([]string) []string) *hostLab {
	t.Helper()
	lab, deployment := p.up(t)
	deployment.T = t
	return &hostLab{Lab: lab, pool: p, deployment: &deployment, hosts: p.take(t, lab, fits)}
}

// bootEnforcing boots a host that is enrolled and in enforce mode. The first call for a host enrols it and saves its
// disk, and later calls restore that disk.
func (s *hostLab) bootEnforcing(t testing.TB, host string) {
	t.Helper()
	begun := time.Now()
	s.pool.mu.Lock()
	kept := s.pool.saved[host]
	s.pool.mu.Unlock()
	if !kept {
		s.Renew(t, host, "--new")
		s.bootTime = time.Since(begun)
		s.enrol(t, host, map[string]string{"tier": "db"})
		s.root(t, host, "pim-hostd enforce").Want(t, 0)
		wait.Within(t, "the host in step with policy", timeout, func() bool {
			return s.root(t, host, "test -e /var/lib/pim-ssh/host/in-step").Code == 0
		})
		s.Keep(t, host)
		s.pool.mu.Lock()
		s.pool.saved[host] = true
		s.pool.mu.Unlock()
		return
	}
	s.Renew(t, host)
	s.agentRuns(t, host)
	s.bootTime = time.Since(begun)
}

// noBrokerConfig is a host.yaml that keeps the agent away from the broker's address in the policy, where another test's
// malicious broker may be listening.
const noBrokerConfig = "broker: 127.0.0.1:1\n"

// killAgent is a shell script that kills the agent with SIGKILL and waits until systemd has noticed.
const killAgent = `was=$(systemctl show -P MainPID pim-hostd)
systemctl kill -s KILL pim-hostd
while [ "$(systemctl show -P MainPID pim-hostd)" = "$was" ]; do sleep 0.1; done`

func (s *hostLab) agentRuns(t testing.TB, host string) {
	t.Helper()
	wait.Within(t, "the agent of "+host, timeout, func() bool {
		return s.root(t, host, "systemctl is-active -q pim-hostd").Code == 0
	})
}

// enrol enrols a host and starts its agent, in observe mode.
func (s *hostLab) enrol(t testing.TB, machine string, labels map[string]string) {
	t.Helper()
	s.Put(t, machine, "/etc/pim-ssh/host.yaml", 0o644, []byte(noBrokerConfig))
	s.Put(t, machine, "/root/token", 0o600, s.deployment.HostToken(statement.HostName(machine), labels))
	s.root(t, machine,
		"pim-hostd enrol /root/token && systemctl enable --now pim-hostd.socket pim-hostd.service").Want(t, 0)
}

// root runs a shell command on a machine as root.
func (s *hostLab) root(t testing.TB, machine, line string) labtest.Result {
	t.Helper()
	return s.Exec(t, machine, "sh", "-c", line)
}

// addGrantProof writes a grant proof to a host's spool and makes the agent read it. It returns the stem of the grant's
// id.
func (s *hostLab) addGrantProof(t testing.TB, machine string, d broker.Dossier) broker.Stem {
	t.Helper()
	stem := broker.StemOf(d.Request.Hash())
	s.writeAgentDir(t, machine, d, "dossiers", string(stem)+".json")
	s.root(t, machine, "systemctl reload pim-hostd").Want(t, 0)
	return stem
}

// writeAgentDir writes v as JSON to a file in a host's spool, from outside the machine.
func (s *hostLab) writeAgentDir(t testing.TB, machine string, v any, name ...string) {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	s.putInAgentDir(t, machine, text, name...)
}

// putInAgentDir writes a file to a host's spool atomically, because the agent sets aside a file that it finds half
// written.
func (s *hostLab) putInAgentDir(t testing.TB, machine string, content []byte, name ...string) {
	t.Helper()
	lib := filepath.Join(s.Tree(t, machine), "var/lib")
	whole := filepath.Join(lib, "for-spool-"+name[len(name)-1])
	if err := os.WriteFile(whole, content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(whole, filepath.Join(lib, "pim-ssh/host", filepath.Join(name...))); err != nil {
		t.Fatal(err)
	}
}

// awaitGrant waits until a grant's systemd unit is active and its sudoers file exists.
func (s *hostLab) awaitGrant(t testing.TB, machine string, stem broker.Stem) {
	t.Helper()
	wait.Within(t, "unit of "+string(stem)+" on "+machine, timeout, func() bool {
		return s.root(t, machine, "test -e /run/pim-ssh/sudoers.d/"+stem.SudoersFile()+" && systemctl is-active -q "+
			stem.Unit()).Code == 0
	})
}

// putKey writes a key and its certificate to alice's home on a machine (desk or a host), and returns ssh's options for
// it. ssh finds the certificate beside the key; naming it too would make ssh offer it twice.
func (s *hostLab) putKey(t testing.TB, machine, name string, key privateKey, cert *ssh.Certificate) []string {
	t.Helper()
	path := "/home/alice/" + name
	s.Put(t, machine, path, 0o600, key.pem(t))
	s.Put(t, machine, path+"-cert.pub", 0o644, ssh.MarshalAuthorizedKey(cert))
	s.root(t, machine, "chown alice: "+path+" "+path+"-cert.pub").Want(t, 0)
	return []string{"-i", path, "-o", "IdentitiesOnly=yes", "-o", "IdentityAgent=none",
		"-o", "BatchMode=yes", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o",
		"LogLevel=ERROR", "-o", "ConnectTimeout=60"}
}

// privateKey is a key that a test may write to a machine.
type privateKey struct {
	ssh.Signer
	private any
}

func newKey(t testing.TB) privateKey {
	t.Helper()
	private, signer := brokertest.PrivateKey(t)
	return privateKey{signer, private}
}

func (k privateKey) pem(t testing.TB) []byte {
	t.Helper()
	block, err := ssh.MarshalPrivateKey(k.private, "")
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(block)
}

// processes lists a machine's processes, each as "pid user cgroup arguments".
func (s *hostLab) processes(t testing.TB, machine string) []string {
	t.Helper()
	return strings.Split(s.Exec(t, machine, "ps", "-eo", "pid,user:12,cgroup:60,args").Out, "\n")
}

func matching(lines []string, pattern string) []string {
	wanted := regexp.MustCompile(pattern)
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !wanted.MatchString(line) })
}

// processesMatching returns the lines from processes that match a regular expression, as one string.
func (s *hostLab) processesMatching(t testing.TB, machine, pattern string) string {
	t.Helper()
	return strings.Join(matching(s.processes(t, machine), pattern), "\n")
}

// awaitProcess waits until a process on the machine matches pattern.
func (s *hostLab) awaitProcess(t testing.TB, machine, pattern string) {
	t.Helper()
	wait.Within(t, pattern+" on "+machine, timeout, func() bool {
		return s.processesMatching(t, machine, pattern) != ""
	})
}

// awaitNoProcess waits until no process on the machine matches pattern.
func (s *hostLab) awaitNoProcess(t testing.TB, machine, pattern string) {
	t.Helper()
	wait.Within(t, pattern+" gone from "+machine, timeout, func() bool {
		return s.processesMatching(t, machine, pattern) == ""
	})
}

// awaitProcesses waits until each pattern matches a process on the host. The map's keys name the patterns in the failure
// message.
func (s *hostLab) awaitProcesses(t testing.TB, host string, patterns map[string]string) {
	t.Helper()
	var missing []string
	if !wait.Poll(timeout, func() bool {
		missing = nil
		ps := s.processes(t, host)
		for name, pattern := range patterns {
			if len(matching(ps, pattern)) == 0 {
				missing = append(missing, name)
			}
		}
		return len(missing) == 0
	}) {
		t.Fatalf("%s: not there after %v: %q", host, timeout, missing)
	}
}

// awaitSudo waits until alice can use sudo to become postgres on a host.
func (s *hostLab) awaitSudo(t testing.TB, host string) {
	t.Helper()
	wait.Within(t, "the grant to work", timeout, func() bool {
		return s.ExecAs(t, host, "alice", "sudo", "-n", "-u", "postgres", "true").Code == 0
	})
}

// withGroups adds two roles to the policy. The role site gives the group www-data. The role lost also lists groups that
// a host does not have or must not give.
func withGroups(doc *policy.Document) {
	role := doc.Roles["web-deploy"]
	role.Hosts = policy.Selector{Any: true}
	role.PlainKey = false
	role.Approvals = policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}
	role.Groups = []policy.UnixGroup{"www-data"}
	doc.Roles["site"] = role
	role.Groups = []policy.UnixGroup{"heaven", "nowhere", "www-data"}
	doc.Roles["lost"] = role
}

// randomSeed returns LAB_SEED, or 1 if it is not set. A test derives all its random choices from this seed.
func randomSeed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	if text := os.Getenv("LAB_SEED"); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("LAB_SEED: %v", err)
		}
	}
	t.Logf("LAB_SEED=%d", seed)
	return seed
}

// startSleep has alice run `sleep marker` as postgres through sudo, ignoring SIGTERM and SIGHUP, and waits until it is
// running.
func (s *hostLab) startSleep(t testing.TB, host, marker string) {
	t.Helper()
	s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "-u", "postgres", "sh", "-c",
		"trap '' TERM HUP; sleep "+marker+"; true")
	s.awaitSleep(t, host, marker)
}

func (s *hostLab) awaitSleep(t testing.TB, host, marker string) {
	t.Helper()
	s.awaitProcess(t, host, "postgres .* sleep "+marker+"$")
}
