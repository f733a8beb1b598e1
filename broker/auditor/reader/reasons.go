package reader

import (
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/verdict"
)

// Reason codes that this package defines. Packages hostverify and accesscheck define more.
const (
	BrokerNotCompared verdict.Code = "broker-not-compared" // a broker's checkpoint or a saved one could not be compared with the log
	TailUnconfirmed   verdict.Code = "tail-unconfirmed"    // fewer than a majority of brokers have signed the newest events
	NewestMissing     verdict.Code = "newest-missing"      // the brokers may have newer events than the log that was read
	IndexUnconfirmed  verdict.Code = "index-unconfirmed"   // fewer than a majority of brokers answered the index lookups
	EventsNotChecked  verdict.Code = "events-not-checked"  // archived events were lost, or were not read
	HostSilent        verdict.Code = "host-silent"         // a host may still hold reports from the period
	// The queried period is in the future, or a local copy of the log ends too early.
	PeriodNotCovered verdict.Code = "period-not-covered"
	GrantMissing     verdict.Code = "grant-missing" // a host reports sessions of a grant that the log lacks
	Restored         verdict.Code = "restored"      // a restore may have lost events of the period
	ClockWrong       verdict.Code = "clock-wrong"   // a session that a host has misdated may belong to the period
	LogFailed        verdict.Code = "log-failed"    // the log is altered, or contradicts a checkpoint
)

// Verdict returns the verdict on the logs themselves, as far as they have been read.
func (l *Logs) Verdict() verdict.Verdict { return verdict.Of(l.reasons...) }

// incomplete adds a reason for an incomplete verdict, and warns about it once. The broker's name may be empty.
func (l *Logs) incomplete(code verdict.Code, name, format string, args ...any) {
	l.add(verdict.Reason{State: verdict.Incomplete, Code: code, Broker: name, Text: fmt.Sprintf(format, args...)})
}

// tolerateArchive lets a query continue if the archive cannot be read. If err is ErrNeedsArchive, it marks the verdict
// as incomplete and returns nil. It returns any other error unchanged.
func (l *Logs) tolerateArchive(err error) error {
	if !errors.Is(err, ErrNeedsArchive) {
		return err
	}
	l.incomplete(EventsNotChecked, "", "the hosts' reports were not checked: %v", err)
	return nil
}

func (l *Logs) add(r verdict.Reason) {
	if !slices.Contains(l.reasons, r) {
		l.reasons = append(l.reasons, r)
		l.config.Warn("%s", verdict.Of(r).Reasons[0])
	}
}

// ErrFailed is wrapped by every error that means that the log failed verification.
var ErrFailed = errors.New("the audit log failed verification")

func failed(hint, format string, args ...any) error {
	return &broker.Error{Kind: broker.Invalid, Hint: hint, Msg: fmt.Sprintf(format, args...), Err: ErrFailed}
}

// FailureOf converts a verification error, one that wraps ErrFailed, into a "failed" verdict. It returns false for any
// other error.
func FailureOf(err error) (verdict.Verdict, bool) {
	if !errors.Is(err, ErrFailed) {
		return verdict.Verdict{}, false
	}
	return failure("", err), true
}

// failure returns the verdict on a log that failed verification.
func failure(name string, err error) verdict.Verdict {
	return verdict.Of(verdict.Reason{State: verdict.Failed, Code: LogFailed, Broker: name, Text: err.Error()})
}
