package policy

import "pim-ssh/broker/statement"

// ShorterKeepDelay is how long brokers wait before they delete recordings by a shorter Recordings.Keep.
const ShorterKeepDelay = 7 * statement.Day

// KeepRecordings returns how long brokers keep recordings, by the newest revision that says so: one that turns
// recording off deletes nothing early. It is 0 if no revision ever had recordings.
func (c Chain) KeepRecordings() statement.Seconds {
	for i := len(c.links) - 1; i >= 0; i-- {
		if r := c.links[i].doc.Recordings; r != nil {
			return r.Keep
		}
	}
	return 0
}
