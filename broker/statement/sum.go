package statement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Limits of a Sum.
const (
	maxSummedAccounts = 32
	maxSummed         = 1_000_000_000
)

// Sum stands for reports of one grant that brokers did not take, because the host had spent its daily budget. The time
// of the last is that of the report which has the sum.
type Sum struct {
	Reports  int       `json:"reports"`            // of all kinds, so also the beginnings of sudo runs, and ends
	Logins   int       `json:"logins,omitzero"`    // among them
	Runs     int       `json:"runs,omitzero"`      // of sudo, among them
	Accounts []Account `json:"accounts,omitempty"` // logged in or run as; sorted, the first 32
	From     Time      `json:"from,omitzero"`      // of the first
}

// MayBeSummed reports whether a report is, or holds, one of a session or a sudo run. An anchor is routine too, but
// nothing can stand for it.
func (r Report) MayBeSummed() bool {
	for _, one := range r.Each() {
		if one.What.IsRoutine() && one.What != SessionRecorded {
			return true
		}
	}
	return false
}

// With returns the sum with one more report.
func (s Sum) With(r Report) Sum {
	s.Reports = s.Reports + 1
	s.From = min(cmp.Or(s.From, r.At), r.At)
	if r.What == CommandRan {
		s.Runs++
	}
	if r.What == SessionOpened && !strings.HasPrefix(r.Service, "sudo") {
		s.Logins++
	}
	if at, has := slices.BinarySearch(s.Accounts, r.Account); !has && r.Account != "" && len(s.Accounts) < maxSummedAccounts {
		s.Accounts = slices.Insert(slices.Clone(s.Accounts), at, r.Account)
	}
	return s
}

func (r Report) checkSum() error {
	switch s := r.Sum; {
	case r.What != ReportsSummed && s != nil:
		return fmt.Errorf("%s: has fields that belong to another kind of report", r.What)
	case r.What != ReportsSummed:
		return nil
	case s == nil || s.Reports < 1 || s.Reports > maxSummed:
		return fmt.Errorf("summed: must cover 1 to %d reports", maxSummed)
	case s.Logins < 0 || s.Runs < 0 || s.Logins > s.Reports || s.Runs > s.Reports-s.Logins:
		return errors.New("summed: logins and runs must not add up to more than reports")
	case r.Session != "" || r.Account != "" || r.Why != "":
		return errors.New("summed: has fields that belong to another kind of report")
	}
	return firstError(checkBetween("from", r.Sum.From, 1, r.At),
		checkSorted("accounts", r.Sum.Accounts, 0, maxSummedAccounts, ParseAccount))
}
