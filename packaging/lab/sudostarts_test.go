//go:build lab && slow

package lab

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
)

// sudoLoop is a shell script that alice runs on the host. It starts $1 loops that each run sudo every $2 seconds until
// the time $3, in microseconds. It logs when each command was typed, and when the kernel started its process. Every
// fourth command keeps running.
const sudoLoop = `export LC_ALL=C
export BEGAN='now=${EPOCHREALTIME/./}; read -r up _ </proc/uptime; read -ra stat </proc/$$/stat; echo "began $((now - (${up/./} - ${stat[21]}) * 10000))"'
one() {
  i=0
  while [ ${EPOCHREALTIME/./} -lt $3 ]; do
    echo "typed ${EPOCHREALTIME/./}"
    if [ $((i++ % 4)) = 0 ]; then
      sudo -n -u postgres bash -c "$BEGAN; trap '' TERM HUP; exec sleep 7971" 2>/dev/null </dev/null &
    else
      sudo -n -u postgres bash -c "$BEGAN" 2>/dev/null </dev/null
    fi
    sleep $2
  done
}
for l in $(seq $1); do one "$@" >/tmp/storm.$l & done
wait`

// sudo is called again and again while a window ends. No run may start a second after the end or later, and none may
// live 5 s after it, with the agent alive or killed just before the end. In `make soak` it is called as fast as
// possible.
func TestNoSudoRunStartsOrSurvivesAfterGrantExpires(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	t.Run("the agent alive", func(t *testing.T) { s.sudoStarts(t, s.hosts[0], false) })
	t.Run("the agent killed before the end", func(t *testing.T) { s.sudoStarts(t, s.hosts[0], true) })
}

func (s *hostLab) sudoStarts(t *testing.T, host string, dies bool) {
	loops := "2"
	pause := "0.3"
	if soak.On {
		loops = "8"
		pause = "0"
	}
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, newKey(t), "bob")
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	s.Put(t, host, "/tmp/storm", 0o755, []byte(sudoLoop))
	_, grant := s.endSoon(t, host, d)
	last := grant.Until.Std().Add(endsBy)
	typing := s.BeginLab(t, "exec", host, "--as", "alice", "--", "bash", "/tmp/storm", loops, pause,
		strconv.FormatInt(last.UnixMicro(), 10))
	if dies {
		until(grant.Until, -2*time.Second)
		s.Kill(t, host)
	}
	until(grant.Until, endsBy)
	// Ignore the sudo processes themselves, because one that is being refused has started nothing.
	if left := s.processesMatching(t, host, "^ *[0-9]+ (postgres|root) +[^ ]+ +(sleep 7971|bash -c now=)"); left != "" {
		t.Errorf("alive 5 s after the end:\n%s", left)
	}
	typing.Wait(t, timeout)
	count := map[string]int{}
	for line := range strings.Lines(s.root(t, host, "cat /tmp/storm.[0-9]*").Out) {
		var what string
		var at int64
		if _, err := fmt.Sscan(line, &what, &at); err != nil {
			t.Fatalf("cannot parse the log line %q: %v", line, err)
		}
		after := time.UnixMicro(at).Sub(grant.Until.Std())
		if what == "began" && after >= startsUntil {
			t.Errorf("a sudo run began %v after the end", after)
		}
		if after >= startsUntil {
			what += " late"
		}
		count[what]++
	}
	t.Logf("%v", count)
	if count["began"] == 0 || count["typed late"] == 0 {
		t.Errorf("that shows nothing: %v", count)
	}
}
