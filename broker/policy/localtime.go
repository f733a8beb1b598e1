package policy

import (
	"time"

	"pim-ssh/broker/statement"
)

// At reports whether a time is within the hours, and returns it as local time, such as "Mon 14:05". Callers pass
// time.LoadLocation as loadZone, because this package reads no files. If the zone is unknown, no time is within the
// hours. Only the wall clock matters, so an hour that daylight saving repeats matches twice, and a skipped one never
// does.
func (h Hours) At(at statement.Time, loadZone func(name string) (*time.Location, error)) (within bool, local string) {
	zone, err := loadZone(h.Zone)
	if err != nil || h.Zone == "Local" { // "Local" could differ between brokers
		return false, "an unknown time" // This text must not change: refusals in the audit log contain it, and a replay compares it.
	}
	clock := at.Std().In(zone)
	return h.Holds(clock), clock.Format("Mon 15:04")
}
