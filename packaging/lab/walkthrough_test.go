//go:build lab && (medium || slow)

package lab

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestGrantCanBeRequestedApprovedUsedAndGivenUpOnRealHosts goes through what people do with pim-ssh, on one lab. Each
// step needs those before it.
func TestGrantCanBeRequestedApprovedUsedAndGivenUpOnRealHosts(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	for _, step := range []struct {
		sentence string
		run      func(fullLab, *testing.T)
	}{
		{"the lab is set up: everybody joined, and every host is enrolled and enforces", fullLab.everybodyJoined},
		{"without a grant ssh is refused, sudo exits 1, and nothing starts", fullLab.nobodyIsRoot},
		{"asked and approved it works on the hosts of the scope and nowhere else, in the session she had already",
			fullLab.granted},
		{"nobody approves a request of their own, and nobody counts twice", fullLab.quorum},
		{"a denied or a withdrawn request stays dead, also when its statements are sent again", fullLab.closedRequests},
		{"a Unix group is for the window", fullLab.unixGroup},
		{"hosts are known, and an open window works, with the broker dead; it outlives a kill -9 of broker and agent",
			fullLab.killDaemons},
		{"every session and refusal reaches the broker's log", fullLab.reports},
		{"an auditor plays what was done under a role that records", fullLab.recordedWork},
		{"a command on a host can be requested there, without a key", fullLab.requestSudoOnHost},
	} {
		t.Run(step.sentence, func(t *testing.T) { step.run(s, t) })
	}
}

func (s fullLab) everybodyJoined(t *testing.T) {
	for line := range strings.Lines(s.Do(t, "status", "-o", "json").Out) {
		var machine struct{ Machine, Kind, Daemon string }
		if err := json.Unmarshal([]byte(line), &machine); err != nil {
			t.Fatalf("cannot parse the output of lab status: %s: %v", line, err)
		}
		if want := map[string]string{"broker": "active", "host": "active",
			"desk": "none"}[machine.Kind]; machine.Daemon != want {
			t.Errorf("the daemon on %s is %s, want %s", machine.Machine, machine.Daemon, want)
		}
	}
	for _, user := range brokertest.Everybody {
		s.pim(t, string(user), "account", "whoami").Want(t, 0)
	}
	hosts := s.pim(t, "dave", "host", "list").Want(t, 0).Out
	for _, host := range []string{"db1", "web1"} {
		if !strings.Contains(hosts, host) {
			t.Errorf("dave's list of hosts lacks %s:\n%s", host, hosts)
		}
		s.Exec(t, host, "test", "-d", "/var/lib/pim-ssh/enforcing").Want(t, 0)
	}
}

func (s fullLab) nobodyIsRoot(t *testing.T) {
	for _, user := range []string{"alice", "bob", "dave"} { // an eligible user, an approver, and the operator and steward
		s.wantNoAccess(t, user, "db1", "root")
	}
	s.wantNoAccess(t, "alice", "db1", "postgres")
	s.wantNoAccess(t, "alice", "web1", "deploy")
	lines := []string{"sudo -n -l", "sudo -n -v", "sudo -n id", "sudo -n -i id", "sudo -n -s id",
		"sudo -n -u postgres id", "sudo -n systemctl restart postgresql"}
	got := s.ssh(t, "alice", "alice@db1", strings.Join(lines, "; echo $?; ")+"; echo $?").Want(t, 0)
	if got.Out != strings.Repeat("1\n", len(lines)) {
		t.Errorf("logged in she types %q: exit codes\n%s%s", lines, got.Out, got.Err)
	}
}

func (s fullLab) granted(t *testing.T) {
	shell := s.Begin(t, "alice", "ssh", "-a", "-tt", "alice@db1", "exec bash --norc")
	shell.Type(t, "echo agent=[$SSH_AUTH_SOCK]; sudo -n -u postgres id -un; echo first=$?")
	shell.Expect(t, "first=1", time.Minute)
	shell.Expect(t, "agent=[]", time.Minute)

	waiting := s.BeginLab(t, "as", "alice", "--", "pim-ssh", "request", "db-admin@db1", "--for", "10m", "--why",
		"INC-42 replica lag")
	waiting.Expect(t, "waiting for 1 of [bob, carol, gwen]", time.Minute)
	id, _, _ := strings.Cut(waiting.Output(), "\n")
	s.wantNoAccess(t, "mallory", "db1", "postgres")
	s.wantNoAccess(t, "alice", "db1", "postgres")
	s.pim(t, "mallory", "approve", "--yes", id).Want(t, 4)
	s.pim(t, "alice", "approve", "--yes", id).Want(t, 3)
	s.pim(t, "erin", "approve", "--yes", id).Want(t, 4)

	if inbox := s.pim(t, "bob", "inbox").Want(t, 0).Out; !strings.Contains(inbox, id[:9]) ||
		!strings.Contains(inbox, "INC-42 replica lag") {
		t.Errorf("bob's inbox:\n%s", inbox)
	}
	s.approve(t, id, "bob")
	got := waiting.Wait(t, time.Minute).Want(t, 0)
	if !strings.Contains(got.Out, "\nssh postgres@db1\n") {
		t.Errorf("the request that waited printed\n%s", got.Out)
	}
	begun := time.Now()
	if got := s.ssh(t, "alice", "postgres@db1", "id -un; exit 42").Want(t, 42); got.Out != "postgres\n" {
		t.Errorf("plain ssh: %q", got.Out)
	}
	t.Logf("plain ssh, typed at once, took %v", time.Since(begun).Round(time.Millisecond))
	shell.Type(t, "sudo -n -u postgres id -un; sudo -n systemctl restart postgresql; echo second=$?")
	shell.Expect(t, "postgres\r\nsecond=0", time.Minute)
	shell.Type(t, "sudo -n id; echo third=$?")
	shell.Expect(t, "third=1", time.Minute)

	s.wantNoAccess(t, "alice", "web1", "postgres")
	s.wantNoAccess(t, "alice", "db1", "root")
	s.wantNoAccess(t, "erin", "db1", "postgres")
	s.malloryTries(t, id)
	s.pim(t, "alice", "cancel", grantOf(id)).Ended(t)
}

func (s fullLab) quorum(t *testing.T) {
	id := s.ask(t, "bob", "root@db1", "5m")
	s.pim(t, "bob", "approve", "--yes", id).Want(t, 3)
	s.approve(t, id, "carol")
	s.pim(t, "carol", "approve", "--yes", id).Want(t, 7)
	s.wantNoAccess(t, "bob", "db1", "root")
	s.approve(t, id, "gwen")
	s.awaitSuccess(t, "db1", "bob", "sudo -n id")
	s.pim(t, "bob", "access", "ssh", "root@db1", "id").Want(t, 0)
	s.wantNoAccess(t, "bob", "web1", "root") // the role covers every host, but the grant only db1
	s.pim(t, "bob", "cancel", grantOf(id)).Ended(t)
}

func (s fullLab) closedRequests(t *testing.T) {
	denied := s.ask(t, "alice", "db-admin@db1", "3m")
	withdrawn := s.ask(t, "erin", "db-admin@db1", "3m")
	s.pim(t, "carol", "deny", "--yes", denied, "--why", "not today").Want(t, 0)
	s.pim(t, "erin", "cancel", withdrawn).Want(t, 0)
	var replayed []statement.Proof
	wait.Within(t, "four signed messages in the log", time.Minute, func() bool {
		replayed = append(s.proofs(t, denied), s.proofs(t, withdrawn)...)
		return len(replayed) == 4
	})
	for _, p := range replayed {
		if status := s.post(t, p); status != http.StatusOK {
			t.Errorf("the same statement again: status %d, want its first answer", status)
		}
	}
	for id, state := range map[string]string{denied: "denied", withdrawn: "withdrawn"} {
		if got := s.showJSON(t, "bob", id)["state"]; got != state {
			t.Errorf("%s is %v, want %s", id, got, state)
		}
		s.pim(t, "bob", "approve", "--yes", id).Want(t, 7)
	}
	s.pim(t, "alice", "access", "cert", grantOf(denied)).Want(t, 3)
	s.wantNoAccess(t, "alice", "db1", "postgres")
	s.wantNoAccess(t, "erin", "db1", "postgres")
	s.wantNoAccess(t, "mallory", "db1", "postgres")
}

// post sends a signed message to b1 over a connection without client authentication, and returns the HTTP status.
func (s fullLab) post(t testing.TB, p statement.Proof) int {
	t.Helper()
	body, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	status := 0
	s.Inside(t, func() error {
		conn, err := net.DialTimeout("tcp", "10.77.0.11:7443", 5*time.Second)
		if err != nil {
			return err
		}
		defer conn.Close()
		secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}})
		request, err := http.NewRequest(http.MethodPost, "https://b1:7443/v1/statements", bytes.NewReader(body))
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", "application/json")
		if err := request.Write(secure); err != nil {
			return err
		}
		response, err := http.ReadResponse(bufio.NewReader(secure), request)
		if err != nil {
			return err
		}
		status = response.StatusCode
		text, err := io.ReadAll(response.Body)
		t.Logf("the broker answers %d %s", status, bytes.TrimSpace(text))
		return err
	})
	return status
}

// killDaemons checks that an open session survives killing the broker and the agent, and that a later revocation still
// ends it.
func (s fullLab) killDaemons(t *testing.T) {
	id := s.grant(t, "alice", "db-admin@db1", "10m", "carol")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	s.BeginLab(t, append([]string{"as", "alice", "--"}, sshLine("postgres@db1", "sleep 7901; true")...)...)
	s.awaitRunning(t, "db1", "sleep 7901")
	s.Kill(t, "b1")
	s.withoutBroker(t, id)
	s.Start(t, "b1")
	s.Kill(t, "db1")
	s.Start(t, "db1")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	s.ssh(t, "alice", "postgres@db1", "true").Want(t, 0)
	if len(s.running(t, "db1", "sleep 7901")) == 0 {
		t.Error("the session ended with broker or agent")
	}
	s.pim(t, "dave", "revoke", id, "--no-wait").Want(t, 0)
	wait.Within(t, "the session ended by a revocation after all that", time.Minute, func() bool {
		return len(s.running(t, "db1", "sleep 7901")) == 0
	})
}

// withoutBroker checks what works while the broker is dead. pim-ssh must exit with 69, but ssh and sudo must still work
// under alice's grant, without a prompt about the host key.
func (s fullLab) withoutBroker(t *testing.T, id string) {
	t.Helper()
	for _, args := range [][]string{{"request", "root@db1", "--why", "x"}, {"inbox"}, {"revoke", id}} {
		if got := s.pim(t, "bob", args...); got.Code != 69 {
			t.Errorf("pim-ssh %v with the broker dead: exit code %d, want 69\n%s%s", args, got.Code, got.Out, got.Err)
		}
	}
	key := strings.Fields(string(s.Get(t, "db1", "/etc/ssh/ssh_host_ed25519_key.pub")))[1]
	for asked, known := range map[string]bool{"10.77.0.21": true, "elsewhere": false} {
		if got := s.pim(t, "alice", "known-hosts", asked).Want(t, 0).Out; strings.Contains(got, key) != known ||
			(!known && got != "") {
			t.Errorf("known-hosts %s: %q", asked, got)
		}
	}
	offline := []string{"ssh", "-o", "KnownHostsCommand=/usr/bin/pim-ssh known-hosts %H", "-o",
		"GlobalKnownHostsFile=/dev/null", "-o", "UserKnownHostsFile=/dev/null"}
	ask := s.Begin(t, "alice", append(offline, "postgres@db1", "id -un")...).Wait(t, time.Minute)
	if ask.Code != 0 || ask.Out != "postgres\r\n" {
		t.Errorf("plain ssh on a terminal: exit code %d, want no question\n%s", ask.Code, ask.Out)
	}
	s.ExecAs(t, "db1", "alice", "sudo", "-n", "-u", "postgres", "true").Want(t, 0)
}

func (s fullLab) reports(t *testing.T) {
	// There is no "refused sudo", because sudo does not ask the agent when no rule matches.
	wanted := []string{"opened sshd", "opened sudo", "closed sshd", "closed sudo", "refused sshd"}
	reported := map[string]int{}
	count := func() bool {
		clear(reported)
		for _, r := range s.reportsOf(t, "db1", statement.SessionOpened, statement.SessionClosed, statement.SessionRefused) {
			reported[string(r.What)+" "+r.Service]++
		}
		return !slices.ContainsFunc(wanted, func(what string) bool { return reported[what] == 0 })
	}
	wait.Poll(time.Minute, count)
	t.Logf("db1 reported: %v", reported)
	for _, want := range wanted {
		if reported[want] == 0 {
			t.Errorf("nothing was reported as %s", want)
		}
	}
}
