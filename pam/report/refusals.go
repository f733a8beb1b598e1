package report

import (
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
)

const (
	refusalPause = time.Minute // the same refusal is reported at most this often
	maxRefusals  = 10          // refusals reported per account within refusalPause
	maxAccounts  = 1024        // accounts tracked; beyond this, all counts are reset
)

// putRefusal reports a refused login or sudo run, subject to the rate limits of refusalLimiter.
func (o *outbox) putRefusal(service string, account statement.Account, grant broker.Stem, why string) {
	if !o.refusals.allow(account, grant, service+"\x00"+why) {
		return
	}
	report := statement.Report{What: statement.SessionRefused, Service: service, Account: account, At: o.clock.Now(),
		Why: why}
	// A refused account can have any name, and older brokers may reject a report whose Account field has unusual
	// characters. Move such a name into the reason.
	if account != "" && !account.IsPlain() {
		report.Account = ""
		report.Why = string(account) + ": " + why
	}
	if grant != "" {
		report.Grant = string(grant.Grant())
	}
	o.Put(report)
}

// refusalLimiter keeps refusals, which anybody can cause, from filling the audit log. Besides suppressing repeats, it
// has a limit per account, because some refusals quote what the user typed and so differ each time.
type refusalLimiter struct {
	clock clock.Clock
	same  *clock.Throttle

	mu       sync.Mutex // guards reported
	reported map[statement.Account]*clock.Quota
}

// allow reports whether a refusal may be reported now, and if so counts it.
//
// sshd asks the agent several times per login, so one login can cause several refusals, and not all of them name the
// grant. A refusal without a grant is therefore suppressed if the same account and reason were recently seen with any
// grant. Refusals that name different grants are reported separately.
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
		l.reported = map[statement.Account]*clock.Quota{}
	}
	return lists.GetOrAdd(l.reported, account).Take(l.clock.Boot(), maxRefusals, refusalPause)
}
