package ledger

import (
	"encoding/json/v2"
	"os"
	"path/filepath"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// This file detects a wall clock that has been set back. The ledger remembers the latest time that this host has seen,
// and refuses grants while the clock is too far behind that time.

// certainTime is a lower bound on the real time that holds even if this host's wall clock is wrong. It is the last time
// at which the clocks of the host and a broker agreed, plus the time elapsed since then on the boottime clock.
type certainTime struct {
	time  statement.Time // 0 until a broker's clock has agreed with this host's
	boot  time.Duration  // what the boottime clock read at the moment in the "time" field
	saved statement.Time // the value of the "time" field that this agent last wrote to disk
}

// certainFile, in /run, pairs the saved lower bound on the real time (certainTime) with a reading of the boottime
// clock. From that, a restarted agent can add the time for which it was stopped. The file is lost at a reboot.
const certainFile = "certain-time.json"

// loadCertainTime restores the lower bound on the real time after a restart. inAgentDir is the value that was saved in
// the state directory. Unless the host has rebooted, the bound also advances by the time since that save.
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

// loadBoottime returns what the boottime clock read at the wall time t, as saved in a file in /run. It returns fallback
// if the file is missing, or was saved for a different time or boot.
//
// If the file cannot be read for lack of resources, such as file descriptors, it returns an error. The file may be
// correct then, and a later save would overwrite it with the fallback.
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
		// Ignore the error. Without this file, the next agent falls back to the wall time that is saved in the state
		// directory.
		_ = atomicfile.WriteNoSync(filepath.Join(l.config.RunDir, file), data)
	}
}

// loadNewestTime restores l.newestTime. A damaged file is replaced by the lower bound on the real time, so that a clock
// that was set back is still detected.
func (l *Ledger) loadNewestTime(saved storage.Contents) {
	l.newestTime = saved.NewestTime
	if saved.NewestTime == 0 && !saved.NewestTimeRemoved {
		l.newestTime = saved.CertainTime
		l.saveNewestTime(l.newestTime)
	}
}

// raiseNewestTime advances l.newestTime, the latest time that this host has seen. It considers the wall clock and the
// timestamps in verified grants.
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

// advanceCertainTime updates l.certain, the lower bound on the real time.
//
// It also recovers from a wall clock that was ahead and has been corrected. l.newestTime is then still in the future,
// so the clock would seem to have been set back, and everyone would be locked out. So if a broker agrees with the
// corrected clock, l.newestTime is lowered.
//
// A compromised broker could also agree with a clock that really was set back. That is why l.newestTime is never
// lowered below l.certain.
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

// rewindForgotten is called when the clock turns out to have been ahead. The host refuses every unknown request within
// the time spans in l.forgotten, and those spans may now reach into the future. So it cuts them back to the present, to
// let new requests through.
func (l *Ledger) rewindForgotten(now statement.Time) {
	l.saving.Lock()
	defer l.saving.Unlock()
	if !l.agentDir.Has(storage.ForgottenFile) {
		return
	}
	l.forgotten.Rewind(now)
	l.logIfInvalid(l.agentDir.PutForgotten(l.forgotten))
}
