//go:build lab && slow

package lab

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// sickRoles is policy YAML with roles that need no approval. Each user gets only one grant on a host, so that no grant
// hides the failure of another.
const sickRoles = `
roles:
  probe:
    hosts: any
    accounts: [root]
    sudo: [{as: root, commands: [ALL]}]
    eligible: [alice, erin, bob, carol]
    approvals: none
    plain_key: true
    longest: 1h
  probe-recorded:
    hosts: any
    accounts: [root]
    eligible: [gwen]
    approvals: none
    plain_key: true
    longest: 1h
    record: true
`

const (
	// mustPassIn is the time limit for a check that must pass, and mayPassIn the limit for any other.
	mustPassIn = 30 * time.Second
	mayPassIn  = 6 * time.Second
	// sickEndsBy is how long processes may outlive their grant on a faulty host, allowing for a busy computer.
	sickEndsBy = 15 * time.Second
	// stubborn is a prefix that makes a shell command ignore SIGHUP and SIGTERM.
	stubborn = "trap '' HUP TERM; "
)

// withoutSlashes removes the slashes from a subtest's name, so that -run can select it.
var withoutSlashes = strings.NewReplacer("/ ", "root ", "/", "")

// checkSicknesses runs the rows of sicknesses that chosen selects, atOnce at a time, in one lab.
func checkSicknesses(t *testing.T, atOnce int, chosen func(sickness) bool) {
	policy := filepath.Join(t.TempDir(), "policy.yaml")
	text := strings.Replace(string(read(t, "policy.yaml")), "\nroles:\n", sickRoles, 1)
	if err := os.WriteFile(policy, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	names := []string{"db1", "web1"}
	for len(names) < 2*atOnce {
		names = append(names, fmt.Sprint("h", len(names)+1))
	}
	flags := []string{"--policy", policy, "--hosts", strconv.Itoa(len(names))}
	free := make(chan []string, atOnce)
	for pair := range slices.Chunk(names, 2) {
		flags = append(flags, "--stock", pair[1])
		free <- pair
	}
	s := fullLab{labtest.Up(t, flags...)}
	var rows sync.WaitGroup
	for _, row := range sicknesses {
		if !chosen(row) {
			continue
		}
		pair := <-free
		rows.Go(func() {
			defer func() { free <- pair }()
			t.Run(withoutSlashes.Replace(row.name), sickHost{s, row, pair[0], pair[1]}.check)
		})
	}
	rows.Wait()
}

// sickHost is one fault from the table sicknesses, with the two machines that it is tested on: a host in enforce mode,
// and a control host without pim-ssh.
type sickHost struct {
	fullLab
	sickness
	host, control string
}

// try is the result of one check.
type try struct {
	ok   bool
	said string
}

// tries holds the results on one machine, by the name of the check.
type tries map[string]try

func (h sickHost) check(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			h.logJournal(t)
		}
		h.Repair(t, h.host)
	})
	h.freshStart(t, h.host)
	required := h.tryControl(t)
	for _, name := range h.better {
		required[name] = true
	}
	got := h.tryGrants(t, required)
	for _, name := range slices.Sorted(maps.Keys(got)) {
		t.Logf("%s: control %v, pim-ssh %v %s", name, required[name], got[name].ok, got[name].said)
		switch worse := slices.Contains(h.worse, name); {
		case required[name] && !worse && !got[name].ok:
			t.Errorf("%s: fails although the control passes", name)
		case worse && got[name].ok && !h.canEase():
			t.Errorf("%s: passes, but the manual says that it fails", name)
		}
	}
	h.checkHostList(t, got[checkLogin].ok && got[checkSudo].ok && got[checkNewGrant].ok)
	h.awaitExpiry(t, got[checkNewGrant].ok && !h.brief)
}

// freshStart reboots a machine with new small disks, so that nothing is left from the previous row.
func (h sickHost) freshStart(t *testing.T, machine string) {
	if strings.Contains(h.conditions, "/run:hung") || strings.Contains(h.conditions, "/run:read-only") {
		h.OwnDisks(t, machine, "--run")
	} else {
		h.OwnDisks(t, machine)
	}
}

// sicken injects the row's faults into a machine. It calls open before that, or after the reboot if the row has one.
func (h sickHost) sicken(t *testing.T, machine string, open func()) {
	if !h.reboot {
		open()
	}
	h.Break(t, machine, strings.Fields(h.conditions)...)
	if h.reboot {
		h.Reboot(t, machine)
		open()
	}
}

// tryControl tries a plain key and stock sudo on the control host with the same faults. It returns the checks that must
// therefore pass with pim-ssh.
func (h sickHost) tryControl(t *testing.T) map[string]bool {
	h.freshStart(t, h.control)
	defer h.Repair(t, h.control)
	h.Exec(t, h.control, "sh", "-ec", "install -D -m 600 ~erin/.ssh/authorized_keys /root/.ssh/authorized_keys; "+
		"echo 'erin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/erin").Want(t, 0)
	var shell *labtest.Session
	h.sicken(t, h.control, func() { shell = h.openShell(t, "erin", h.control) })
	got := h.tryAll(map[string]func() try{
		checkLogin: func() try { return h.login(t, "erin", mayPassIn, plainKey("root@"+h.control)) },
		checkSudo:  func() try { return sudoIn(t, shell, mayPassIn) },
	})
	login := got[checkLogin].ok
	sudo := got[checkSudo].ok
	return map[string]bool{checkLogin: login, checkSudo: sudo, checkNewGrant: login && sudo, checkRecorded: login,
		checkRevocation: login, checkBreakglass: login && sudo}
}

// tryGrants injects the faults into the host, and runs all checks. erin and gwen use grants from before, alice's grant
// is revoked, and bob requests a new one.
func (h sickHost) tryGrants(t *testing.T, required map[string]bool) tries {
	limit := func(name string) time.Duration {
		if required[name] && !slices.Contains(h.worse, name) {
			return mustPassIn
		}
		return mayPassIn
	}
	held := h.take(t, "erin", "probe", "20m")
	revoked := h.take(t, "alice", "probe", "20m")
	recorded := h.take(t, "gwen", "probe-recorded", "20m")
	if got := h.awaitLogin(t, recorded, timeout); !got.ok { // the last grant, so the host has the other two as well
		t.Fatalf("no login on the healthy host: %s", got.said)
	}
	probedHost{fullLab: h.fullLab, host: h.host}.awaitReady(t)
	var erins, bobs *labtest.Session
	h.sicken(t, h.host, func() {
		erins = h.openShell(t, "erin", h.host)
		bobs = h.openShell(t, "bob", h.host)
		if h.awaitLogin(t, revoked, limit(checkLogin)).ok { // after a reboot, the host must first hear from a broker
			h.BeginLab(t, slices.Concat([]string{"as", "alice", "--"}, revoked.ssh(),
				[]string{stubborn + "exec sleep 7802"})...)
			h.awaitRunning(t, h.host, "sleep 7802")
		}
	})
	if h.brief {
		var repair sync.WaitGroup
		defer repair.Wait()
		repair.Go(func() {
			time.Sleep(2 * time.Second)
			h.Repair(t, h.host)
		})
	}
	triedNew := make(chan struct{})
	return h.tryAll(map[string]func() try{
		checkLogin:    h.retried(func() try { return h.login(t, "erin", limit(checkLogin), held.ssh()) }),
		checkSudo:     h.retried(func() try { return sudoIn(t, erins, limit(checkSudo)) }),
		checkRecorded: h.retried(func() try { return h.login(t, "gwen", limit(checkRecorded), recorded.ssh()) }),
		checkNewGrant: func() try {
			defer close(triedNew)
			if got := h.awaitLogin(t, h.take(t, "bob", "probe", "20m"), limit(checkNewGrant)); !got.ok {
				return got
			}
			return h.retried(func() try { return sudoIn(t, bobs, limit(checkNewGrant)) })()
		},
		checkRevocation: func() try {
			<-triedNew // wait, or the new grant could use the space that the revocation frees
			return h.revoke(t, revoked, limit(checkRevocation))
		},
		checkBreakglass: func() try {
			return asRoot(h.Exec(t, "desk", slices.Concat(within(limit(checkBreakglass)), custodiansSSH, []string{"-i",
				"/root/custodians/c1", "-i", "/root/custodians/c2", "breakglass@" + h.host, "sudo -n id"})...))
		},
	})
}

// checksCompete reports whether the host has pids or memory for only one check at a time.
func (h sickHost) checksCompete() bool {
	return h.conditions == "pids:5" || h.conditions == "memory:48"
}

// retried repeats a check if checks compete. The agent's periodic scans use the last free pids at times, and a failed
// break-glass login holds them for up to 20 seconds.
func (h sickHost) retried(check func() try) func() try {
	if !h.checksCompete() {
		return check
	}
	return func() (got try) {
		wait.Poll(2*mustPassIn, func() bool { got = check(); return got.ok })
		return got
	}
}

// tryAll runs checks concurrently, or one at a time if they compete for pids or memory.
func (h sickHost) tryAll(checks map[string]func() try) tries {
	var running sync.WaitGroup
	var mu sync.Mutex
	got := tries{}
	// Sorted, so that the checks that end a shell, and so free its pids, come last.
	for _, name := range slices.Sorted(maps.Keys(checks)) {
		running.Go(func() {
			result := checks[name]()
			mu.Lock()
			defer mu.Unlock()
			got[name] = result
		})
		if h.checksCompete() {
			running.Wait()
		}
	}
	running.Wait()
	return got
}

// heldGrant is a grant on one host.
type heldGrant struct {
	ID, Person string
	Hosts      []string
	Until      time.Time
	key        string // the path of its private key on desk
}

// take requests a grant on the host for a user. The grant is cancelled when the test ends.
func (h sickHost) take(t *testing.T, user, role, length string) (g heldGrant) {
	out := h.pim(t, user, "request", role+"@"+h.host, "--for", length, "--why", h.name, "-o", "json").Want(t, 0).Out
	_, last, _ := strings.Cut(out, "\n") // the first line is the request, and the second the grant
	if err := json.Unmarshal([]byte(last), &g); err != nil {
		t.Fatalf("cannot parse the grant from pim-ssh request: %v\n%s", err, out)
	}
	g.key = h.As(t, user, "sh", "-c", `printf %s "$XDG_RUNTIME_DIR"`).Out + "/pim-ssh/" + g.ID
	t.Cleanup(func() { h.pim(t, user, "cancel", g.ID, "--no-wait") }) // it may have ended
	return g
}

// ssh returns a command that logs in as root with only this grant's certificate.
func (g heldGrant) ssh() []string { return sshWithKey(g.key, "root@"+g.Hosts[0]) }

func plainKey(destination string) []string { return sshWithKey(".ssh/id_ed25519", destination) }

func sshWithKey(key, destination string) []string {
	return []string{"ssh", "-o", "BatchMode=yes", "-o", "IdentitiesOnly=yes", "-i", key, destination}
}

// within returns a command prefix that kills the command after limit.
func within(limit time.Duration) []string {
	return []string{"timeout", "--foreground", "-s", "KILL", fmt.Sprint(limit.Seconds())}
}

// asRoot converts the result of `id` to a try, which passes if the command ran as root.
func asRoot(r labtest.Result) try {
	if r.Code == 0 && strings.Contains(r.Out, "uid=0") {
		return try{ok: true, said: fmt.Sprintf("(%.1f s) %s", r.Took.Seconds(), r.Err)}
	}
	return try{said: fmt.Sprintf("(exit code %d) %.600s", r.Code, r.Out+r.Err)}
}

// login runs `id` once through the given ssh command, and reports whether it ran as root.
func (h sickHost) login(t *testing.T, user string, limit time.Duration, ssh []string) try {
	return asRoot(h.As(t, user, slices.Concat(within(limit), ssh, []string{"id"})...))
}

// awaitLogin retries a login under a grant until it works or limit has passed.
func (h sickHost) awaitLogin(t *testing.T, g heldGrant, limit time.Duration) (got try) {
	wait.Poll(limit, func() bool { got = h.login(t, g.Person, limit, g.ssh()); return got.ok })
	return got
}

// openShell logs a user in to their own account, for sudoIn. That way sudo can be tested even where new logins fail.
func (h sickHost) openShell(t *testing.T, user, machine string) *labtest.Session {
	shell := h.BeginLab(t, slices.Concat([]string{"as", user, "--"}, plainKey(machine),
		[]string{"echo open; while read _; do sudo -n id; echo done $?; done"})...)
	wait.Poll(timeout, func() bool { return strings.Contains(shell.Output(), "open\n") || shell.Ended() })
	return shell
}

// sudoIn runs sudo once in a shell from openShell.
func sudoIn(t *testing.T, shell *labtest.Session, limit time.Duration) try {
	before := len(shell.Output())
	if shell.Ended() {
		return try{said: "the shell has ended: " + shell.Output()}
	}
	shell.Type(t, "")
	wait.Poll(limit, func() bool { return strings.Contains(shell.Output()[before:], "done ") || shell.Ended() })
	said := shell.Output()[before:]
	return try{strings.Contains(said, "uid=0") && strings.Contains(said, "done 0"), strings.Join(strings.Fields(said), " ")}
}

// revoke revokes a grant. The check passes if its session ends within limit, and the test fails if a new login works
// after that.
func (h sickHost) revoke(t *testing.T, g heldGrant, limit time.Duration) try {
	ended := func() bool { return len(h.running(t, h.host, "sleep 7802")) == 0 }
	if ended() {
		return try{said: "there is no session to end"}
	}
	h.pim(t, "dave", "revoke", g.ID, "--no-wait").Want(t, 0)
	if !wait.Poll(limit, ended) {
		return try{said: "the session goes on"}
	}
	if h.login(t, g.Person, mayPassIn, g.ssh()).ok {
		t.Error("a login starts after the host has ended the revoked grant's session")
	}
	return try{ok: true}
}

// checkHostList checks that the host is shown as not ready if grants do not work, or if the row names a finding. That
// finding must be shown too.
func (h sickHost) checkHostList(t *testing.T, grantsWork bool) {
	var shown listedHost
	var said string
	if !wait.Poll(time.Minute+mustPassIn, func() bool { // the agent tests the name service once a minute
		shown = (&hostLab{Lab: h.Lab}).shown(t, "dave", h.host)
		said = h.pim(t, "dave", "host", "show", h.host, "-o", "json").Out
		ready := shown.Ready != nil && *shown.Ready
		return (grantsWork && h.finding == "") || (!ready && strings.Contains(said, h.finding))
	}) {
		t.Errorf("host list: want not ready %s", h.finding)
	}
	_, said, _ = strings.Cut(said, `"fresh"`)
	t.Logf("host list: %.900s", said)
}

// awaitExpiry checks that a short grant expires on the faulty host while none of our programs is running. If the faults
// keep the host from opening grants, it is repaired until the grant is open.
func (h sickHost) awaitExpiry(t *testing.T, opensWhileSick bool) {
	alive := func() int { return len(h.running(t, h.host, "sleep 7801")) }
	// Retry with a longer grant if the computer is too busy.
	for length := 8 * time.Second; length < 2*timeout; length *= 2 {
		conditions := []string{"all:killed"}
		if !opensWhileSick {
			h.Repair(t, h.host)
			probedHost{fullLab: h.fullLab, host: h.host}.awaitLine(t, "granting", func(l readyLine) bool { return l.Granting })
			conditions = append(conditions, strings.Fields(h.conditions)...)
		}
		if opensWhileSick && (strings.Contains(h.conditions, ":full") || strings.Contains(h.conditions, ":no-inodes")) {
			h.Break(t, h.host, strings.Fields(h.conditions)...) // fill the space that was freed meanwhile
		}
		g := h.take(t, "carol", "probe", fmt.Sprintf("%.0fs", length.Seconds()))
		if !h.startSessions(t, g) {
			if h.checksCompete() { // two sessions at once may never fit, however long the window is
				opensWhileSick = false
			}
			continue
		}
		h.Break(t, h.host, conditions...)
		opensWhileSick = false
		if time.Until(g.Until) < time.Second {
			continue
		}
		if !wait.Poll(time.Until(g.Until.Add(sickEndsBy)), func() bool { return alive() == 0 }) {
			t.Errorf("expiry: %d processes are alive %v after the end", alive(), sickEndsBy)
		}
		return
	}
	t.Error("expiry: no session started in time")
}

// startSessions starts a login and a sudo run under a grant, and reports whether both ran before its end.
func (h sickHost) startSessions(t *testing.T, g heldGrant) bool {
	if !h.awaitLogin(t, g, max(time.Until(g.Until), time.Second)).ok {
		return false
	}
	h.BeginLab(t, slices.Concat([]string{"as", g.Person, "--"}, g.ssh(), []string{stubborn + "exec sleep 7801"})...)
	h.BeginLab(t, "exec", h.host, "--as", g.Person, "--", "sudo", "-n", "sh", "-c", stubborn+"exec sleep 7801")
	return wait.Poll(time.Until(g.Until), func() bool { return len(h.running(t, h.host, "sleep 7801")) == 2 })
}

// logJournal logs the end of the faulty host's journal, without repeated lines.
func (h sickHost) logJournal(t *testing.T) {
	got := h.BeginLab(t, "exec", h.host, "--", "sh", "-c",
		"journalctl -q -b -o cat -p notice | grep -v 'Failed to nuke' | awk '!seen[$0]++' | tail -n 40")
	wait.Poll(mayPassIn, got.Ended)
	// As one line, so that the failure stays near the end of the output.
	t.Logf("the end of the journal: %.3000q", got.Output())
}
