package storage

import (
	"log/slog"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// What pim-hostd doctor reads of a state directory, without changing it.

// ReadPolicy is Policy for the spool in dir. Unlike NewSpool it makes no directories and changes no modes.
func ReadPolicy(dir string, log *slog.Logger) (policy.Chain, broker.Host, error) {
	return (&Spool{dir: dir, log: log}).Policy()
}

// IsOfOtherMachine reports whether the spool in dir belongs to another machine-id.
func IsOfOtherMachine(dir string, machineID statement.Hash) bool {
	s := Spool{dir: dir}
	return s.Has(machineFile) && s.CheckMachine(machineID) == ErrOtherMachine
}

// ReadAddresses returns the addresses in this host's token, which people's ssh dials. A host that is not enrolled has
// none.
func ReadAddresses(dir string, log *slog.Logger) []string {
	enrolment, err := (&Spool{dir: dir, log: log}).LoadEnrolment()
	if err != nil {
		return nil
	}
	return enrolment.TokenBody.Addresses
}

// ReadPoolTokenTime returns when this host's token was made; zero unless it is one of a pool. It only reads.
func ReadPoolTokenTime(dir string, log *slog.Logger) statement.Time {
	enrolment, err := (&Spool{dir: dir, log: log}).LoadEnrolment()
	if err != nil || enrolment.TokenBody.Pool == "" {
		return 0
	}
	return enrolment.TokenBody.Created
}
