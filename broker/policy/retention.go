package policy

import "pim-ssh/broker/statement"

// ShorterKeepDelay is how long brokers wait before they delete events or recordings by a shorter retention. Stewards can
// take a mistake back in that time, and nobody wipes evidence unannounced.
const ShorterKeepDelay = 7 * statement.Day

// keepForever is the retention of events under a policy without an archive.
const keepForever = 100 * MaxKeep

// Retention is how long brokers keep something while revisions change that. A longer time applies at once, and a shorter
// one after ShorterKeepDelay. Brokers store this type.
type Retention struct {
	Keep    statement.Seconds `json:"keep"`
	Shorter statement.Seconds `json:"shorter,omitzero"` // what the policy says, if that is less
	From    statement.Time    `json:"from,omitzero"`    // when Shorter applies
}

// At returns the time to keep that applies at now.
func (r Retention) At(now statement.Time) statement.Seconds {
	if r.Shorter != 0 && now >= r.From {
		return r.Shorter
	}
	return r.Keep
}

// Follow returns the retention once the policy says keep. Each new shorter time waits for the whole delay, from now.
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

// KeepEvents returns how long the document has brokers keep events at least.
func (d *Document) KeepEvents() statement.Seconds {
	if d.Archive == nil {
		return keepForever
	}
	return d.Archive.Keep
}

// KeepRecordings returns how long brokers keep recordings, by the newest revision that says so: one that turns
// recording off deletes nothing early. It is 0 if no revision ever had recordings.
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
