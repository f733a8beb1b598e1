package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/protocol/feature"
)

// reasonFor returns an error's reason as the audit log stores it: as text under rules version 4, and as codes under later
// rules.
func (t *transition) reasonFor(err error) broker.Reason {
	why := broker.ReasonOf(err)
	if t.rules >= feature.ReasonCodes {
		return codesOnly(why)
	}
	return broker.Reason{Text: why.WordedBy(4, rules4Wordings).Text}
}

// hintFor returns the hint to log with an error's reason. Hints are logged only under rules version 4.
func (t *transition) hintFor(err error) *string {
	if t.rules >= feature.ReasonCodes {
		return nil
	}
	hint := broker.ReasonOf(err).WordedBy(4, rules4Wordings).Hint
	return &hint
}

// codesOnly removes free text from the reason for a refusal, so that only error codes are logged. If the reason has no
// code, it gets the code "other". A nested reason (r.Cause) without a code is dropped.
func codesOnly(r broker.Reason) broker.Reason {
	switch {
	case r.Code == "":
		return broker.Reason{Code: "other"}
	case r.Cause != nil && r.Cause.Code == "":
		r.Cause = nil
	case r.Cause != nil:
		cause := codesOnly(*r.Cause)
		r.Cause = &cause
	}
	return r
}
