package hostverify

import "pim-ssh/broker/statement"

// IsInTurn reports whether r was sent in order, which proves that its host had already sent its reports of all earlier
// events.
func IsInTurn(r statement.Report) bool { return !r.IsAhead() && keepsItsTurn(&r) }
