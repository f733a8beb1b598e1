package report

import (
	"slices"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
)

const (
	refusalPause = time.Minute // the same refusal is reported at most this often
	maxRefusals  = 10          // of one account that are reported within refusalPause
	maxAccounts  = 1024        // whose refusals are counted; with more, all start again
)

// putRefusal reports a refusal, unless there were too many like it.
func (o *outbox) putRefusal(service string, account statement.Account, grant broker.Stem, why string) {
	if !o.refusals.allow(account, grant, service+"\x00"+why) {
		return
	}
	report := statement.Report{What: statement.SessionRefused, Service: service, Account: account, At: o.clock.Now(),
		Why: why}
	if account != "" && !account.IsPlain() { // no policy need have the name, so brokers may be too old to read it
		report.Account = ""
		report.Why = string(account) + ": " + why
	}
	if grant != "" {
		report.Grant = string(grant.Grant())
	}
	o.Put(report)
}

// refusalLimiter keeps refusals, which anybody can cause, from filling the record. It limits those of each account too,
// because some quote what the person typed and so differ each time.
type refusalLimiter struct {
	clock clock.Clock
	same  *clock.Throttle

	mu       sync.Mutex                            // guards reported
	reported map[statement.Account][]time.Duration // boottimes of an account's last refusals
}

// allow reports whether a refusal may be reported now, and then counts it. One under a grant also stands for the same
// without a grant, because sshd asks several times for one login. It does not stand for that of another grant.
func (l *refusalLimiter) allow(account statement.Account, grant broker.Stem, why string) bool {
	key := string(account) + "\x00" + why
	isRepeat := l.same.Recently(key, refusalPause)
	if grant != "" {
		isRepeat = l.same.Recently(string(grant)+"\x00"+key, refusalPause)
	}
	if isRepeat {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reported == nil || len(l.reported) >= maxAccounts {
		l.reported = map[statement.Account][]time.Duration{}
	}
	now := l.clock.Boot()
	recent := slices.DeleteFunc(l.reported[account], func(at time.Duration) bool { return now-at >= refusalPause })
	allowed := len(recent) < maxRefusals
	if allowed {
		recent = append(recent, now)
	}
	l.reported[account] = recent
	return allowed
}
