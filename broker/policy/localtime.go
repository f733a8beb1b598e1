package policy

import (
	"time"

	"pim-ssh/broker/statement"
)

// At reports whether a time falls within the allowed hours. It also returns that time in h's time zone, such as "Mon
// 14:05".
//
// Only the local wall clock matters. If daylight saving repeats an allowed hour, both occurrences are allowed. If it
// skips an hour, that hour never matches.
//
// Callers pass time.LoadLocation as loadZone, because this package reads no files. If the zone is unknown, no time is
// allowed.
func (h Hours) At(at statement.Time, loadZone func(name string) (*time.Location, error)) (within bool, local string) {
	zone, err := loadZone(h.Zone)
	if err != nil || h.Zone == "Local" { // "Local" could differ between brokers
		return false, "an unknown time" // This text must not change: refusals in the audit log contain it, and a replay compares it.
	}
	clock := at.Std().In(zone)
	return h.Holds(clock), clock.Format("Mon 15:04")
}
