package policy

import "pim-ssh/broker/statement"

// ShorterKeepDelay is how long brokers wait before they apply a shortened retention period to events or recordings. It
// gives stewards time to undo a mistake, and keeps anyone from wiping evidence without notice.
const ShorterKeepDelay = 7 * statement.Day

// keepForever is a retention period so long that it never ends. It applies to audit log events if the policy configures
// no archive.
const keepForever = 100 * MaxKeep

// Retention tracks how long events or recordings must be kept, as policy revisions change that setting. An increase
// takes effect immediately, but a decrease only after ShorterKeepDelay. Brokers save this type to disk.
type Retention struct {
	Keep    statement.Seconds `json:"keep"`
	Shorter statement.Seconds `json:"shorter,omitzero"` // a shorter period that is due to replace Keep; 0 if there is none
	From    statement.Time    `json:"from,omitzero"`    // when Shorter takes effect
}

// At returns the retention period in effect at the given time.
func (r Retention) At(now statement.Time) statement.Seconds {
	if r.Shorter != 0 && now >= r.From {
		return r.Shorter
	}
	return r.Keep
}

// Follow returns r updated for a new retention period from the policy. A longer period applies at once, and a shorter
// one after ShorterKeepDelay. If a different shorter period was already waiting to apply, the delay starts again.
func (r Retention) Follow(keep statement.Seconds, now statement.Time) Retention {
	switch applies := r.At(now); {
	case keep == r.Shorter:
		return r
	case keep >= applies:
		return Retention{Keep: keep}
	default:
		return Retention{applies, keep, now.Add(ShorterKeepDelay)}
	}
}

// KeepEvents returns the minimum time for which brokers must keep events under this document.
func (d *Document) KeepEvents() statement.Seconds {
	if d.Archive == nil {
		return keepForever
	}
	return d.Archive.Keep
}

// KeepRecordings returns the retention period from the newest revision that has a recordings section, so turning
// recording off deletes nothing early. It returns 0 if no revision has one.
func (c Chain) KeepRecordings() statement.Seconds {
	for doc := range c.Versions(1, TopicRecordings) {
		if r := doc.Recordings; r != nil {
			return r.Keep
		}
	}
	return 0
}

// LongestKeepRecordings returns the longest time for which any revision had brokers keep recordings.
func (c Chain) LongestKeepRecordings() (longest statement.Seconds) {
	for doc := range c.Versions(1, TopicRecordings) {
		if r := doc.Recordings; r != nil {
			longest = max(longest, r.Keep)
		}
	}
	return longest
}
