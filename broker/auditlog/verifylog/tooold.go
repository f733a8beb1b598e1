package verifylog

import "pim-ssh/broker"

// TooOld returns the error for data that only a later release of pim-ssh can read. Such data gets no verdict, but the
// command must still fail. Otherwise a forger could escape verification by marking forged data as being from a later
// release.
func TooOld(data string, cause error) error {
	return broker.Refusef(broker.Invalid, "upgrade pim-ssh; if there is no newer release, tell the stewards",
		"this pim-ssh is too old to read %s: %w", data, cause)
}
