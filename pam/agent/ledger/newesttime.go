package ledger

import (
	"os"
	"path/filepath"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// The ledger remembers the newest time that this host has seen, and refuses grants while the clock is set back from it.

// certainTime is a time that has passed even if this host's wall clock is wrong. It is the last time on which the host
// and a broker agreed, plus the boottime that has elapsed since.
type certainTime struct {
	time  statement.Time // 0 until a broker's clock has agreed with this host's
	boot  time.Duration  // the boottime that corresponds to the time field
	saved statement.Time // the time that this agent last saved
}

// certainFile, in /run, stores the certainTime with its boottime, so that it keeps advancing while the agent is
// stopped, unless the host reboots.
const certainFile = "certain-time.json"

// loadCertainTime restores the certainTime that an earlier agent saved during this boot. After a reboot it continues
// from the time in the state directory.
func (l *Ledger) loadCertainTime(inAgentDir statement.Time) (certainTime, error) {
	boot, err := l.loadBoottime(certainFile, inAgentDir, l.clock.Boot())
	return certainTime{time: inAgentDir, boot: boot}, err
}

func (l *Ledger) saveCertainTime() {
	c := &l.certain
	c.saved = c.time
	l.logIfInvalid(l.agentDir.PutTime(storage.CertainTimeFile, c.time))
	l.saveBoottime(certainFile, c.time, c.boot)
}

// timeInBoot is the content of a file in /run. It pairs a wall time from the state directory with the boottime of the
// same moment.
type timeInBoot struct {
	Time     statement.Time `json:"time"`
	BootID   string         `json:"boot_id"`
	Boottime int64          `json:"boottime"` // nanoseconds
}

// loadBoottime returns the boottime that was saved for a time during this boot, or else the fallback. It fails if a
// shortage of resources prevents reading the file, because the fallback would then overwrite it.
func (l *Ledger) loadBoottime(file string, t statement.Time, fallback time.Duration) (time.Duration, error) {
	var f timeInBoot
	data, err := os.ReadFile(filepath.Join(l.config.RunDir, file))
	if storage.IsShortage(err) {
		return 0, err
	}
	if err != nil || statement.DecodeStrict(data, &f) != nil || f.BootID != l.config.BootID || f.Time != t {
		return fallback, nil
	}
	return time.Duration(f.Boottime), nil
}

func (l *Ledger) saveBoottime(file string, t statement.Time, boot time.Duration) {
	data, err := json.Marshal(timeInBoot{t, l.config.BootID, int64(boot)})
	l.logIfInvalid(err)
	if err == nil {
		// If this fails, the state directory still has the wall time.
		_ = atomicfile.WriteNoSync(filepath.Join(l.config.RunDir, file), data)
	}
}

// raiseNewestTime advances the newest time seen, from the wall clock and the dates in proved grants.
func (l *Ledger) raiseNewestTime() {
	m := l.clock.Moment()
	newest := m.Now()
	l.mu.RLock()
	for _, h := range l.dossiers {
		if h.grant.Refused == nil && h.grant.Newest <= m.Now().Add(clock.MaxBehind) {
			newest = max(newest, h.grant.Newest)
		}
	}
	l.mu.RUnlock()

	l.mu.Lock()
	newest = max(newest, l.newestTime)
	raised := newest >= l.newestTime.Add(clock.MaxBehind/2) || l.newestTime == 0
	if raised {
		l.newestTime = newest
	}
	l.mu.Unlock()
	if raised {
		l.saveNewestTime(newest)
	}
}

func (l *Ledger) saveNewestTime(newest statement.Time) {
	l.saving.Lock()
	defer l.saving.Unlock()
	l.logIfInvalid(l.agentDir.PutTime(storage.NewestTimeFile, newest))
}

// advanceCertainTime updates l.certain, the time that is known to have passed.
//
// It also lowers l.newestTime if only this host's clock ever showed that time, and a broker agrees with the clock now.
// Otherwise a clock that was briefly ahead would lock everyone out. l.newestTime never drops below l.certain, even with
// a compromised broker and a clock that is set back.
func (l *Ledger) advanceCertainTime() {
	s := l.Snapshot()
	c := &l.certain
	passed := (s.Boot - c.boot).Truncate(time.Second)
	c.boot += passed
	if c.time != 0 {
		c.time = c.time.Add(statement.Seconds(passed / time.Second))
	}
	if s.Contact.Wall > c.time {
		c.time = s.Contact.Wall
		c.boot = s.Boot
	}
	c.time = min(c.time, max(s.NewestTime, s.Now()))

	agrees := s.Contact.Wall != 0 && s.Boot-s.Contact.Boot <= strictLimit &&
		s.Wall.Sub(s.Contact.Wall.Std()).Abs() <= strictLimit
	latest := s.Now().Add(clock.MaxBehind)
	wasAhead := c.time <= latest && latest < s.NewestTime
	if agrees && wasAhead {
		lowered := max(s.Now(), c.time)
		l.log.Warn("this machine's clock was ahead, and now matches the brokers' clocks again", "was", s.NewestTime, "now", lowered)
		l.mu.Lock()
		l.newestTime = lowered
		l.mu.Unlock()
		l.saveNewestTime(lowered)
		l.rewindForgotten(lowered)
	}

	if c.time.Sub(c.saved) >= clock.MaxBehind/2 || c.time < c.saved {
		l.saveCertainTime()
	}
}

// rewindForgotten corrects the summary of deleted tombstones after the clock turned out to have been ahead.
func (l *Ledger) rewindForgotten(now statement.Time) {
	l.saving.Lock()
	defer l.saving.Unlock()
	if !l.agentDir.Has(storage.ForgottenFile) {
		return
	}
	l.forgotten.Rewind(now)
	l.logIfInvalid(l.agentDir.PutForgotten(l.forgotten))
}
