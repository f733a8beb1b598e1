//go:build lab && slow

package lab

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// shownBreakglassSession is a break-glass session as `pim-ssh show -o json` prints it.
type shownBreakglassSession struct {
	Entry, How, Over string
	Custodians       []struct{ Name, Key string }
	Told, Recordings []string
}

// What custodians did while the agent was dead is in the record once it runs, with their keys and the hash of sudo's
// recordings. A file that was removed is a gap in the record, and so is the whole directory.
func TestBreakGlassSessionsReachAuditLogOnceAgentRestarts(t *testing.T) {
	parallel(t)
	const host = "db1"
	s := &hostLab{Lab: labtest.Up(t, "--hosts", "1")}
	enter := func(line string) {
		t.Helper()
		both := []string{"-i", "/root/custodians/c1", "-i", "/root/custodians/c2", "breakglass@" + host, line}
		s.Exec(t, "desk", append(slices.Clone(custodiansSSH), both...)...).Want(t, 0)
	}
	s.Kill(t, host)
	enter("sudo -n id")
	wait.Within(t, "the session's end", timeout, func() bool {
		return s.root(t, host, "test -e /var/lib/pim-ssh/entries/1.left").Code == 0
	})
	sum, _, _ := strings.Cut(s.root(t, host, "cat /var/lib/pim-ssh/recordings/00/00/01/* | sha256sum").Out, " ")
	s.Start(t, host)
	first := s.awaitBreakglassSession(t, "e-1@"+host, func(e shownBreakglassSession) bool { return e.Over != "" })
	if want := []string{"/var/lib/pim-ssh/recordings/00/00/01: " + sum}; !slices.Equal(first.Recordings, want) {
		t.Errorf("recordings %q, want %q", first.Recordings, want)
	}
	for i, name := range []string{"c1", "c2"} {
		fingerprint := strings.Fields(s.Exec(t, "desk", "ssh-keygen", "-lf", "/root/custodians/"+name+".pub").Out)[1]
		if first.How != "break-glass" || len(first.Custodians) != 2 || first.Custodians[i].Name != name ||
			first.Custodians[i].Key != fingerprint {
			t.Errorf("%+v, want %s with %s", first, name, fingerprint)
		}
	}
	for id, hides := range []string{2: "rm /var/lib/pim-ssh/entries/2", 3: "rm -r /var/lib/pim-ssh/entries"} {
		if hides != "" {
			s.Kill(t, host)
			enter("sudo -n " + hides)
			s.Start(t, host)
			s.awaitBreakglassSession(t, fmt.Sprintf("e-%d@%s", id, host), func(e shownBreakglassSession) bool { return e.How == "gap" })
		}
	}
	s.root(t, host, "echo root:secret | chpasswd").Want(t, 0)
	console := s.consoleLogin(t, host, serialLogin)
	console.Expect(t, "root@", timeout)
	console.Type(t, "exit")
	last := s.awaitBreakglassSession(t, "e-4@"+host, func(e shownBreakglassSession) bool { return e.Over != "" })
	if last.How != "console" || !slices.Equal(last.Told, []string{"tty: ttyS0"}) {
		t.Errorf("root at the console is shown as %+v", last)
	}
	s.Exec(t, "desk", append(slices.Clone(custodiansSSH), "-i", "/root/custodians/c1", "breakglass@"+host,
		"true")...).Want(t, 255)
	wait.Within(t, "the refusal in the record", timeout, func() bool {
		return strings.Contains(s.As(t, "frank", "pim-ssh", "audit", "list").Out, "session refused for breakglass")
	})
	s.As(t, "frank", "pim-ssh", "audit", "verify").Want(t, 0)
	t.Run("a session leaves no job and no large recording", func(t *testing.T) { s.leavesNothing(t, host, enter) })
}

// awaitBreakglassSession waits until `pim-ssh show`, run by the operator dave, prints a break-glass session that wanted
// accepts.
func (s *hostLab) awaitBreakglassSession(t *testing.T, id string, wanted func(shownBreakglassSession) bool) shownBreakglassSession {
	t.Helper()
	var got shownBreakglassSession
	var output labtest.Result
	if !wait.Poll(timeout, func() bool {
		output = s.As(t, "dave", "pim-ssh", "show", id, "-o", "json")
		return output.Code == 0 && json.Unmarshal([]byte(output.Out), &got) == nil && wanted(got)
	}) {
		t.Fatalf("%s is shown as\n%s%s", id, output.Out, output.Err)
	}
	return got
}
