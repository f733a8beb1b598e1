package policy

import (
	"time"

	"pim-ssh/broker/statement"
)

// At reports whether a time is within the hours, and how a clock in their zone shows it: "Mon 14:05". Programs pass
// time.LoadLocation for loadZone, because this package reads no file. In a zone that it does not know, no time is
// within the hours. When clocks change, an hour that occurs twice counts twice, and one that is skipped never occurs.
func (h Hours) At(at statement.Time, loadZone func(name string) (*time.Location, error)) (within bool, local string) {
	zone, err := loadZone(h.Zone)
	if err != nil || h.Zone == "Local" { // differs from broker to broker
		return false, "an unknown time" // stored in the audit log as an argument of a refusal, and compared on replay
	}
	clock := at.Std().In(zone)
	return h.Holds(clock), clock.Format("Mon 15:04")
}
