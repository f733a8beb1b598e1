package spool

import (
	"errors"
	"fmt"
	"os"
)

// UnknownHostFile exists while the brokers do not know this host: they refuse its enrolment, or were restored from a
// backup that is older. No operator can remove such a host, so it may enrol with a new token without that.
const UnknownHostFile = "unknown-host"

// MayEnrolAgain reports whether this host is enrolled, and may enrol with another token all the same.
func (s *Spool) MayEnrolAgain() bool {
	return s.Removed() || s.Has(EnrolmentFile) && s.Has(UnknownHostFile)
}

// forgetReportedEntries makes a host that brokers do not know report all its entries again: the brokers have
// none of them, and the reports that still wait are signed by the identity that it gives up.
func (s *Spool) forgetReportedEntries() error {
	if !s.Has(UnknownHostFile) {
		return nil
	}
	if err := errors.Join(os.RemoveAll(s.Path(EntriesFile)), os.RemoveAll(s.Path(recordedDir))); err != nil {
		return fmt.Errorf("spool: %w", err)
	}
	return nil
}
