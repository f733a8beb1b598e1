//go:build lab && slow

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/test/wait"
)

// leavesNothing checks what a break-glass session can leave behind. Custodians cannot schedule jobs without sudo, root's
// job is reported, and 100 MB piped through sudo does not fill the disk with recordings. This must be the host's fifth
// break-glass session.
func (s *hostLab) leavesNothing(t *testing.T, host string, enter func(line string)) {
	enter(`set -e; if echo true | at now + 1 hour || echo '0 0 1 1 * true' | crontab -; then exit 1; fi
		got=$(head -c 100M /dev/zero | sudo -n cat | { dd bs=64k count=1598 iflag=fullblock status=none; sleep 1; cat; } | wc -c)
		test "$got" = 104857600 || { echo "a slow reader got $got bytes of 100 MiB through sudo" >&2; exit 1; }
		echo true | sudo -n at now + 1 hour
		sudo -n systemctl start "user@$(id -u).service" && exit 1; true`)
	left := s.awaitBreakglassSession(t, "e-5@"+host, func(e shownBreakglassSession) bool { return e.Over != "" })
	s.root(t, host, `test "$(du -sm --apparent-size /var/lib/pim-ssh/recordings | cut -f 1)" -le 3`).Want(t, 0)
	if len(left.Recordings) == 0 {
		t.Errorf("no recording: %+v", left)
	}
	for _, recording := range left.Recordings {
		dir, sum, _ := strings.Cut(recording, ": ")
		if got := s.root(t, host, "cat "+dir+"/* | sha256sum").Out; !strings.HasPrefix(got, sum) {
			t.Errorf("%s was reported as %s, and is %s", dir, sum, got)
		}
	}
	wait.Within(t, "root's job in the journal", timeout, func() bool {
		return s.root(t, host, "journalctl -q -p alert -t pim-ssh | grep -q 'e-5 and still run after it; review them: .*/atjobs/'").Code == 0
	})
}
