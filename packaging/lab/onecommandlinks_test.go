//go:build lab && slow

package lab

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// repeatAsTheGuideSays runs 50 commands at once. Its arguments are the target and a name.
const repeatAsTheGuideSays = `for n in $(seq 50); do (
  export PIM_SSH_ERROR_FILE=error-$n
  for attempt in $(seq 30); do
    pim-ssh run "$1" --role db-admin --why test --no-wait -- "echo $n >>/tmp/$2" </dev/null && exit
    code=$?
    [ $code = 125 ] && grep -q '"kind":"unavailable"' error-$n || break
  done
  echo "$n: $code $(cat error-$n)"
) & done; wait`

// This test is not parallel, because it keeps both cores busy.
func TestCommandsKeepTheirApprovalsAndTrueExitCodesOnBadConnections(t *testing.T) {
	s := commandLab{fullLab{labtest.Up(t, "--hosts", "2")}}
	s.revise(t, "\nroles:\n", commandRoles)
	wait.Within(t, "db1 to know the new roles", timeout, func() bool { return s.run(t, "true").Code == 0 })
	s.desk(t, `printf 'Host inner\nHostName db1\nProxyJump web1\n' >>~/.ssh/config`).Want(t, 0)

	for _, host := range []string{"db1", "inner"} {
		t.Run("50 at once to "+host, func(t *testing.T) {
			runAll := func() labtest.Result {
				return s.begin(t, "sh", "-c", repeatAsTheGuideSays, "sh", "postgres@"+host, host).Wait(t, 10*time.Minute).Want(t, 0)
			}
			if got := runAll(); strings.Count(got.Out, `"kind":"waiting"`) != 50 {
				t.Fatalf("want 50 requests:\n%s", got.Out)
			}
			s.As(t, "bob", "sh", "-ec", "pim-ssh inbox | grep -o '^r-[a-z2-7]*' | xargs -n 1 pim-ssh approve --yes").Want(t, 0)
			got := runAll()
			t.Logf("%d connections failed", strings.Count(got.Out, "did not start"))
			if ran := s.host(t, "sort -n /tmp/"+host); ran != s.host(t, "seq 50") {
				t.Errorf("these ran: %s\n%s", strings.Fields(ran), got.Out)
			}
			s.wantNothingLeft(t)
		})
	}
	t.Run("cut links", s.cutLinks)
}

// cutProxy is a ProxyCommand. It passes on $UP bytes to the host and $DOWN bytes from it, and then falls silent in that
// direction without closing anything, like a NAT that has forgotten the connection.
const cutProxy = `#!/bin/bash
exec 3<>/dev/tcp/db1/22 4<&0 2>/dev/null
dd bs=1 count="$UP" <&4 | tee ~/up >&3 &
dd bs=1 count="$DOWN" <&3 | tee ~/down
while kill -0 $PPID; do sleep 1; done
kill $!
`

func (s commandLab) cutLinks(t *testing.T) {
	const all = 1 << 20
	s.Put(t, "desk", "/srv/cut", 0o755, []byte(cutProxy))
	s.desk(t, `printf 'Host cut\nHostName db1\nProxyCommand /srv/cut\n' >>~/.ssh/config`).Want(t, 0)
	begin := func(name string, up, down int) *labtest.Session {
		return s.begin(t, "env", fmt.Sprint("UP=", up), fmt.Sprint("DOWN=", down), "pim-ssh", "run", "postgres@cut", "--role", "quick",
			"--why", "test", "--for", "30s", "--", counted(name)+"; echo first; sleep 1; echo last")
	}
	begin("whole", all, all).Wait(t, timeout).Want(t, 0)
	size := func(file string) int {
		n, _ := strconv.Atoi(strings.TrimSpace(s.desk(t, "wc -c <~/"+file).Want(t, 0).Out))
		return n
	}
	up, down := size("up"), size("down")

	// The stages of the command are in the last few hundred bytes of each direction.
	type cutRun struct {
		*labtest.Session
		name string
		end  time.Time
	}
	var runs []cutRun
	cut := func(up, down int) {
		name := fmt.Sprintf("cut-%d-%d", up, down)
		runs = append(runs, cutRun{begin(name, up, down), name, time.Now().Add(30*time.Second + time.Minute)})
		time.Sleep(500 * time.Millisecond) // keeps the logins below sshd's MaxStartups
	}
	for _, missing := range []int{20, 60, 110, 160, 210, 260, 320, 400, 600} {
		cut(all, down-missing)
		cut(up-missing, all)
	}
	cut(0, 0)
	cut(all, down/2)
	cut(up/2, all)

	seen := map[string]int{}
	for _, run := range runs {
		got := run.Wait(t, max(time.Until(run.end), time.Second))
		count := strings.Count(s.host(t, "cat /tmp/count-"+run.name+" 2>/dev/null; true"), "\n")
		outcome := fmt.Sprintf("exit code %d, %d runs", got.Code, count)
		seen[outcome]++
		isTrue := (got.Code == 0 && count == 1 && strings.Contains(got.Out, "first\nlast\n")) || (got.Code == 125 && count == 0) ||
			(got.Code == 255 && count <= 1)
		if !isTrue || (count == 0 && (strings.Contains(got.Out, "has ended") || strings.Contains(got.Out, "was stopped"))) {
			t.Errorf("%s: %s:\n%s", run.name, outcome, got.Out)
		}
	}
	t.Log(seen)
	if seen["exit code 125, 0 runs"] == 0 || seen["exit code 255, 0 runs"] == 0 || seen["exit code 255, 1 runs"] == 0 {
		t.Errorf("the cuts missed a stage: %v", seen)
	}
}
