package fsm

import "pim-ssh/broker/statement"

// needsRules8 reports whether a message is too new for brokers of release 0.4.0. See needsRules7.
func needsRules8(b statement.Body) bool {
	e, is := b.(statement.Enrolment)
	return is && len(bodyOf[statement.HostToken](e.Token).Batch) > 0
}
