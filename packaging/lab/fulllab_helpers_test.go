//go:build lab

package lab

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// fullLab is a lab as `lab up` leaves it: brokers, a policy, users who have joined, and hosts in enforce mode. Tests
// drive it with the same commands that users type.
type fullLab struct{ *labtest.Lab }

// pim runs pim-ssh as a user on the workstation, desk.
func (s fullLab) pim(t testing.TB, user string, args ...string) labtest.Result {
	t.Helper()
	return s.As(t, user, append([]string{"pim-ssh"}, args...)...)
}

// ask submits a request without waiting for approval, and returns its id.
func (s fullLab) ask(t testing.TB, user, target, length string) string {
	t.Helper()
	got := s.pim(t, user, "request", target, "--for", length, "--why", t.Name(), "--no-wait", "--quiet").Want(t, 0)
	return strings.TrimSpace(got.Out)
}

func (s fullLab) approve(t testing.TB, id string, by ...string) {
	t.Helper()
	for _, user := range by {
		s.pim(t, user, "approve", "--yes", "--quiet", id).Want(t, 0)
	}
}

// grant submits a request, has the users in by approve it, and fetches the certificate. It returns the grant's id.
func (s fullLab) grant(t testing.TB, user, target, length string, by ...string) string {
	t.Helper()
	id := s.ask(t, user, target, length)
	s.approve(t, id, by...)
	id = grantOf(id)
	s.pim(t, user, "access", "cert", id).Want(t, 0)
	return id
}

func grantOf(request string) string { return "g-" + strings.TrimPrefix(request, "r-") }

// ssh runs a shell command at destination with plain ssh, as a user on desk. It never prompts.
func (s fullLab) ssh(t testing.TB, user, destination, line string) labtest.Result {
	t.Helper()
	return s.As(t, user, sshLine(destination, line)...)
}

func sshLine(destination, line string) []string {
	return []string{"ssh", "-o", "BatchMode=yes", "-o", "ConnectTimeout=30", destination, line}
}

// awaitSuccess retries a shell command on a machine, in the given account, until it succeeds. It is needed because a
// host activates a grant shortly after the broker does.
func (s fullLab) awaitSuccess(t testing.TB, machine, user, line string) {
	t.Helper()
	wait.Within(t, user+" on "+machine+": "+line, time.Minute, func() bool {
		return s.ExecAs(t, machine, user, "sh", "-c", line).Code == 0
	})
}

// wantNoAccess checks that a user cannot become account on a machine: ssh is refused, and sudo exits with 1 without
// running its command.
func (s fullLab) wantNoAccess(t testing.TB, user, machine, account string) {
	t.Helper()
	if got := s.ssh(t, user, account+"@"+machine, "id"); got.Code != 255 || got.Out != "" {
		t.Errorf("ssh %s@%s as %s: exit code %d, want 255\n%s%s", account, machine, user, got.Code, got.Out, got.Err)
	}
	got := s.ExecAs(t, machine, user, "sudo", "-n", "-u", account, "touch", "/tmp/started")
	if got.Code != 1 || got.Out != "" {
		t.Errorf("sudo -u %s on %s as %s: exit code %d, want 1\n%s%s", account, machine, user, got.Code, got.Out,
			got.Err)
	}
	s.Exec(t, machine, "test", "!", "-e", "/tmp/started").Want(t, 0)
}

// malloryTries checks that mallory, who has no access, cannot see, decide, use or end another user's request.
func (s fullLab) malloryTries(t *testing.T, id string) {
	t.Helper()
	s.wantNoAccess(t, "mallory", "db1", "postgres")
	for _, try := range [][]string{
		{"request", "db-admin@db1", "--why", "mine"}, {"show", id}, {"approve", "--yes", id}, {"deny", "--yes", id},
		{"access", "cert", grantOf(id)},
		{"access", "ssh", "postgres@db1", "id"},
	} {
		if got := s.pim(t, "mallory", try...); got.Code != 4 || strings.Contains(got.Out, "alice") {
			t.Errorf("mallory's pim-ssh %v: exit code %d, want 4\n%s%s", try, got.Code, got.Out, got.Err)
		}
	}
	for _, how := range [][]string{{"cancel", id}, {"cancel", grantOf(id)}, {"revoke", grantOf(id)}} {
		s.pim(t, "mallory", how...).Refused(t)
	}
	if got := s.pim(t, "mallory", "inbox", "-o", "json").Want(t, 0); got.Out != "" {
		t.Errorf("mallory's inbox holds %s", got.Out)
	}
}

// revise edits the policy, and has dave sign and publish it. changes are pairs of old and new text, and each old text
// must occur exactly once.
func (s fullLab) revise(t testing.TB, changes ...string) {
	t.Helper()
	text := string(s.Get(t, "desk", "/home/dave/policy.yaml"))
	for i := 0; i < len(changes); i += 2 {
		if strings.Count(text, changes[i]) != 1 {
			t.Fatalf("dave's policy.yaml does not say %q once:\n%s", changes[i], text)
		}
		text = strings.Replace(text, changes[i], changes[i+1], 1)
	}
	s.Put(t, "desk", "/home/dave/policy.yaml", 0o644, []byte(text))
	var signed labtest.Result
	// retry, because a host that has just booted has not yet reported which policy versions it supports.
	wait.Poll(time.Minute, func() bool {
		signed = s.pim(t, "dave", "policy", "sign", "policy.yaml", "--yes", "--out", "next")
		return signed.Code == 0 || !strings.Contains(signed.Err, "cannot tell whether")
	})
	signed.Want(t, 0)
	s.pim(t, "dave", "policy", "propose", "next").Want(t, 0)
}

// showJSON returns the decoded output of `pim-ssh show -o json` for a request or grant.
func (s fullLab) showJSON(t testing.TB, user, id string) map[string]any {
	t.Helper()
	var o map[string]any
	got := s.pim(t, user, "show", "-o", "json", id).Want(t, 0)
	if err := json.Unmarshal([]byte(got.Out), &o); err != nil {
		t.Fatalf("cannot parse the output of pim-ssh show: %v\n%s", err, got.Out)
	}
	return o
}

// event has the fields of an audit log event that these tests use.
type event struct {
	Index uint64
	Kind  string
	Host  string
	Proof statement.Proof
}

var eventStart = regexp.MustCompile(`\{"v":1,"index":[0-9]+,`)

// log reads the committed events from b1's disk, and returns them by index. The newest may be missing, because a broker
// stores an event shortly after it replies.
func (s fullLab) log(t testing.TB) map[uint64]event { t.Helper(); return s.logOf(t, "b1") }

func (s fullLab) logOf(t testing.TB, broker string) map[uint64]event {
	t.Helper()
	disk, err := os.ReadFile(filepath.Join(s.Tree(t, broker), "var/lib/pim-ssh/broker/events.db"))
	if err != nil {
		t.Fatal(err)
	}
	sealed, _ := filepath.Glob(filepath.Join(s.Tree(t, broker), "var/lib/pim-ssh/broker/events/*.gz"))
	for _, path := range sealed { // read these after events.db, because events move from there to here
		data, _ := os.ReadFile(path) // it may have been archived meanwhile
		data, _ = tiles.Inflate(data, tiles.MaxBundle)
		disk = append(disk, data...)
	}
	disk = append(disk, inflateMembers(disk)...)
	events := map[uint64]event{}
	for _, at := range eventStart.FindAllIndex(disk, -1) {
		var e event
		if json.NewDecoder(bytes.NewReader(disk[at[0]:])).Decode(&e) == nil {
			events[e.Index] = e
		}
	}
	return events
}

// inflateMembers finds the gzip members in disk, and returns their decompressed contents. events.db stores large events
// in that form.
func inflateMembers(disk []byte) (all []byte) {
	for at := 0; ; at++ {
		next := bytes.Index(disk[at:], []byte{0x1f, 0x8b, 8})
		if next < 0 {
			return all
		}
		at += next
		if member, err := gzip.NewReader(bytes.NewReader(disk[at:])); err == nil {
			member.Multistream(false)
			if data, err := io.ReadAll(member); err == nil {
				all = append(all, data...)
			}
		}
	}
}

// proofs returns the signed messages in the audit log that concern a request: the request itself, the decisions on it,
// and its end.
func (s fullLab) proofs(t testing.TB, id string) []statement.Proof {
	t.Helper()
	events := s.log(t)
	var hash string
	for _, e := range events {
		if e.Kind == "RequestFiled" && string(broker.StemOf(e.Proof.Hash()).Request()) == id {
			hash = e.Proof.Hash().String()
		}
	}
	var found []statement.Proof
	for _, e := range events {
		if hash != "" && (e.Proof.Hash().String() == hash || bytes.Contains(e.Proof.Payload, []byte(hash)) ||
			bytes.Contains(e.Proof.Payload, []byte(id))) {
			found = append(found, e.Proof)
		}
	}
	return found
}

// running returns the pids of a machine's processes whose command line is exactly words. It reads /proc from outside the
// machine, so it starts no process there.
func (s fullLab) running(t testing.TB, machine, words string) []int {
	t.Helper()
	processes, err := os.ReadDir("/proc") // a glob would also list each process's directory, and tests poll this
	if err != nil {
		t.Fatal(err)
	}
	var found []int
	want := []byte(strings.ReplaceAll(words, " ", "\x00"))
	for _, process := range processes {
		line, _ := os.ReadFile(filepath.Join("/proc", process.Name(), "cmdline"))
		if !bytes.Equal(bytes.TrimRight(line, "\x00"), want) {
			continue
		}
		cgroup, _ := os.ReadFile(filepath.Join("/proc", process.Name(), "cgroup"))
		if strings.Contains(string(cgroup), "/pim-lab/"+s.Name()+"/"+machine+"/") {
			pid, _ := strconv.Atoi(process.Name())
			found = append(found, pid)
		}
	}
	return found
}

// awaitRunning waits until a machine has a process whose command line is exactly words.
func (s fullLab) awaitRunning(t testing.TB, machine, words string) {
	t.Helper()
	wait.Within(t, words+" on "+machine, time.Minute, func() bool { return len(s.running(t, machine, words)) > 0 })
}

// thiefsSSH returns an ssh command with which mallory tries stolen keys on a host. way holds ssh's key options, followed
// by the account.
func thiefsSSH(way, host string) string {
	return "ssh -F none -o BatchMode=yes -o IdentitiesOnly=yes -o IdentityAgent=none " + way + "@" + host
}

// brokerDir is a broker's data directory.
const brokerDir = "/var/lib/pim-ssh/broker/"

// unixGroup checks that a grant of web-deploy adds alice to the group www-data on web1, in new sessions, until she
// returns the grant.
func (s fullLab) unixGroup(t *testing.T) {
	has := func() bool {
		got := s.ssh(t, "alice", "alice@web1", "id -Gn")
		return got.Code == 0 && strings.Contains(got.Out, "www-data")
	}
	if has() {
		t.Error("alice is in www-data without a grant")
	}
	grant := s.grant(t, "alice", "web-deploy@web1", "5m")
	wait.Within(t, "alice in www-data", timeout, has)
	if got := s.ssh(t, "erin", "erin@web1", "id -Gn").Want(t, 0); strings.Contains(got.Out, "www-data") {
		t.Errorf("erin has %s", got.Out)
	}
	s.pim(t, "alice", "cancel", grant).Ended(t)
	wait.Within(t, "alice out of www-data", timeout, func() bool {
		return !has() && s.ssh(t, "alice", "alice@web1", "true").Code == 0
	})
}

// noOtherUnit is a shell script that removes the unit other-two, if a test installed it. It reloads systemd only in that
// case, because a reload takes half a second.
const noOtherUnit = `systemctl stop other-two 2>/dev/null || true
if [ -e /etc/systemd/system/other-two.service ]; then rm -f /etc/systemd/system/other-two.service /etc/systemd/system/*/other-two.service; systemctl daemon-reload; fi
`
