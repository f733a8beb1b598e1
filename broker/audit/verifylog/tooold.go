package verifylog

import "pim-ssh/broker"

// TooOld returns the error for data that only a later release can read, and that therefore gets no verdict. A forger can
// claim a later release too, so the command must fail.
func TooOld(data string, cause error) error {
	return broker.Refusef(broker.Invalid, "upgrade pim-ssh; if there is no newer release, tell the stewards",
		"this pim-ssh is too old to read %s: %w", data, cause)
}
