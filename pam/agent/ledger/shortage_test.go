//go:build root

package ledger

import (
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The ledger reads the boottime clock just before each of its time files in /run, so that clock starts and ends the
// shortage. The limit applies to the whole process, so this test must not run in parallel.
func TestThreat_LoadingFailsInsteadOfLosingTimestampsIfFileDescriptorsRunOut(t *testing.T) {
	h := newAgingHost(t)
	var limit unix.Rlimit
	h.must(unix.Getrlimit(unix.RLIMIT_NOFILE, &limit))
	wantFailure := func(what string, atReading int, load func(boot func() time.Duration) error) {
		boot := configOf(h.m).Clock.Boot
		readings := 0
		err := load(func() time.Duration {
			now := limit
			readings++
			if readings == atReading {
				now.Cur = 0
			}
			h.must(unix.Setrlimit(unix.RLIMIT_NOFILE, &now))
			return boot()
		})
		h.must(unix.Setrlimit(unix.RLIMIT_NOFILE, &limit))
		if !errors.Is(err, unix.EMFILE) {
			t.Errorf("%s: got %v, want the shortage", what, err)
		}
	}
	wantFailure("a reload without the last contact", 1, func(boot func() time.Duration) error {
		h.clock.Boot = boot
		return h.Reload()
	})
	h.must(h.Close())
	open := func(boot func() time.Duration) error {
		c := configOf(h.m)
		c.Clock.Boot = boot
		l, err := Open(c)
		if err == nil {
			h.must(l.Close())
		}
		return err
	}
	wantFailure("a start without the last contact", 1, open)
	wantFailure("a start without the certain time", 2, open)
}
