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
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// fullLab is a lab after `lab up`: brokers, a policy, people who have joined, and hosts that enforce. Tests use it as
// people do.
type fullLab struct{ *labtest.Lab }

// pim runs pim-ssh on desk as a person.
func (s fullLab) pim(t testing.TB, person string, args ...string) labtest.Result {
	t.Helper()
	return s.As(t, person, append([]string{"pim-ssh"}, args...)...)
}

// ask files a request and returns its id.
func (s fullLab) ask(t testing.TB, person, target, length string) string {
	t.Helper()
	got := s.pim(t, person, "request", target, "--for", length, "--why", t.Name(), "--no-wait", "--quiet").Want(t, 0)
	return strings.TrimSpace(got.Out)
}

func (s fullLab) approve(t testing.TB, id string, by ...string) {
	t.Helper()
	for _, person := range by {
		s.pim(t, person, "approve", "--yes", "--quiet", id).Want(t, 0)
	}
}

// grant files a request, has it approved and collects the certificate; it returns the grant's id.
func (s fullLab) grant(t testing.TB, person, target, length string, by ...string) string {
	t.Helper()
	id := s.ask(t, person, target, length)
	s.approve(t, id, by...)
	id = grantOf(id)
	s.pim(t, person, "cert", id).Want(t, 0)
	return id
}

func grantOf(request string) string { return "g-" + strings.TrimPrefix(request, "r-") }

// ssh runs plain ssh as a person on desk, without any prompt.
func (s fullLab) ssh(t testing.TB, person, destination, line string) labtest.Result {
	t.Helper()
	return s.As(t, person, sshLine(destination, line)...)
}

func sshLine(destination, line string) []string {
	return []string{"ssh", "-o", "BatchMode=yes", "-o", "ConnectTimeout=30", destination, line}
}

// awaitSuccess waits until a shell line in a person's own account on a machine succeeds: a host opens a grant a moment
// after the broker did.
func (s fullLab) awaitSuccess(t testing.TB, machine, person, line string) {
	t.Helper()
	wait.Within(t, person+" on "+machine+": "+line, time.Minute, func() bool {
		return s.ExecAs(t, machine, person, "sh", "-c", line).Code == 0
	})
}

// wantNoAccess fails the test unless the host refuses ssh, and sudo exits 1 and starts nothing.
func (s fullLab) wantNoAccess(t testing.TB, person, machine, account string) {
	t.Helper()
	if got := s.ssh(t, person, account+"@"+machine, "id"); got.Code != 255 || got.Out != "" {
		t.Errorf("ssh %s@%s as %s: exit code %d, want 255\n%s%s", account, machine, person, got.Code, got.Out, got.Err)
	}
	got := s.ExecAs(t, machine, person, "sudo", "-n", "-u", account, "touch", "/tmp/started")
	if got.Code != 1 || got.Out != "" {
		t.Errorf("sudo -u %s on %s as %s: exit code %d, want 1\n%s%s", account, machine, person, got.Code, got.Out,
			got.Err)
	}
	s.Exec(t, machine, "test", "!", "-e", "/tmp/started").Want(t, 0)
}

// malloryTries has mallory try everything she can on another person's request.
func (s fullLab) malloryTries(t *testing.T, id string) {
	t.Helper()
	s.wantNoAccess(t, "mallory", "db1", "postgres")
	for _, try := range [][]string{
		{"request", "db-admin@db1", "--why", "mine"}, {"show", id}, {"approve", "--yes", id}, {"deny", "--yes", id},
		{"cert", grantOf(id)},
		{"ssh", "postgres@db1", "id"},
	} {
		if got := s.pim(t, "mallory", try...); got.Code != 4 || strings.Contains(got.Out, "alice") {
			t.Errorf("mallory's pim-ssh %v: exit code %d, want 4\n%s%s", try, got.Code, got.Out, got.Err)
		}
	}
	for _, how := range [][]string{{"withdraw", id}, {"return", grantOf(id)}, {"revoke", grantOf(id)}} {
		s.pim(t, "mallory", how...).Refused(t)
	}
	if got := s.pim(t, "mallory", "inbox", "-o", "json").Want(t, 0); got.Out != "" {
		t.Errorf("mallory's inbox holds %s", got.Out)
	}
}

// revise has dave replace words in the policy, sign it and publish it. The arguments are old and new words in turn.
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
	wait.Poll(time.Minute, func() bool { // a host that has just booted has not said yet which versions it reads
		signed = s.pim(t, "dave", "policy", "sign", "policy.yaml", "--yes", "-o", "next")
		return signed.Code == 0 || !strings.Contains(signed.Err, "cannot tell whether")
	})
	signed.Want(t, 0)
	s.pim(t, "dave", "policy", "apply", "next").Want(t, 0)
}

// showJSON is the output of pim-ssh show -o json for a request or grant.
func (s fullLab) showJSON(t testing.TB, person, id string) map[string]any {
	t.Helper()
	var o map[string]any
	got := s.pim(t, person, "show", "-o", "json", id).Want(t, 0)
	if err := json.Unmarshal([]byte(got.Out), &o); err != nil {
		t.Fatalf("%v\n%s", err, got.Out)
	}
	return o
}

// event is an entry of the broker's log, as far as these tests read it.
type event struct {
	Index uint64
	Kind  string
	Host  string
	Proof statement.Proof
}

var eventStart = regexp.MustCompile(`\{"v":1,"index":[0-9]+,`)

// log reads the committed events from b1's disk, in no particular order. Brokers store them shortly after they answer.
func (s fullLab) log(t testing.TB) map[uint64]event { t.Helper(); return s.logOf(t, "b1") }

func (s fullLab) logOf(t testing.TB, broker string) map[uint64]event {
	t.Helper()
	disk, err := os.ReadFile(filepath.Join(s.Tree(t, broker), "var/lib/pim-ssh/broker/events.db"))
	if err != nil {
		t.Fatal(err)
	}
	sealed, _ := filepath.Glob(filepath.Join(s.Tree(t, broker), "var/lib/pim-ssh/broker/events/*.gz"))
	for _, path := range sealed { // after events.db, which they leave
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

// inflateMembers returns what the gzip members among other bytes hold: large events stand so in events.db.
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

// proofs are the statements in the log about a request: itself, the decisions, and its end.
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

// running lists the processes on a machine with exactly this command line. It reads them from outside, which costs the
// machine nothing.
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

// awaitRunning waits until such a process runs.
func (s fullLab) awaitRunning(t testing.TB, machine, words string) {
	t.Helper()
	wait.Within(t, words+" on "+machine, time.Minute, func() bool { return len(s.running(t, machine, words)) > 0 })
}

// thiefsSSH returns the shell line by which mallory logs in with the keys and the account that way names.
func thiefsSSH(way, host string) string {
	return "ssh -F none -o BatchMode=yes -o IdentitiesOnly=yes -o IdentityAgent=none " + way + "@" + host
}

// The tests of this file check what CHANGING BROKERS and RESTORING in pim-brokerd(8) say.

const brokerDir = "/var/lib/pim-ssh/broker/"

// unixGroup checks that web-deploy puts its holder into www-data on web1 until she returns it, in sessions that begin
// then.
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
	s.pim(t, "alice", "return", grant).Want(t, 0)
	wait.Within(t, "alice out of www-data", timeout, func() bool {
		return !has() && s.ssh(t, "alice", "alice@web1", "true").Code == 0
	})
}

// noOtherUnit removes a planted unit. It reloads systemd only if there was one, because that takes half a second.
const noOtherUnit = `systemctl stop other-two 2>/dev/null || true
if [ -e /etc/systemd/system/other-two.service ]; then rm -f /etc/systemd/system/other-two.service /etc/systemd/system/*/other-two.service; systemctl daemon-reload; fi
`
