package fsm

import "pim-ssh/broker/statement"

// needsRules8 is like needsRules7, for what brokers of release 0.4.0 cannot read.
func needsRules8(b statement.Body) bool {
	e, is := b.(statement.Enrolment)
	return is && len(bodyOf[statement.HostToken](e.Token).Batch) > 0
}
