package hostverify

import "pim-ssh/broker/statement"

// IsInTurn reports whether a report shows that its host had sent all reports of earlier events before it.
func IsInTurn(r statement.Report) bool { return !r.IsAhead() && keepsItsTurn(&r) }
