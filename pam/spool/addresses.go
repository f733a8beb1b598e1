package spool

import (
	"log/slog"

	"pim-ssh/broker/statement"
)

// ReadAddresses returns the addresses in this host's token, which people's ssh dials. A host that is not enrolled has
// none.
func ReadAddresses(dir string, log *slog.Logger) []string {
	enrolment, err := (&Spool{dir: dir, log: log}).loadEnrolment()
	if err != nil {
		return nil
	}
	opened, _ := statement.Open(enrolment.Token) // loadEnrolment has verified it
	token, _ := opened.Body.(statement.HostToken)
	return token.Addresses
}
