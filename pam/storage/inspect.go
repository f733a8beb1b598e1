package storage

import (
	"log/slog"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file lets pim-hostd doctor read a state directory without changing it.

// ReadPolicy is like AgentDir.Policy for the state directory dir. Unlike NewAgentDir, it creates no directories and changes
// no modes.
func ReadPolicy(dir string, log *slog.Logger) (policy.Chain, broker.Host, error) {
	return (&AgentDir{dir: dir, log: log}).Policy()
}

// IsOfOtherMachine reports whether the state directory dir belongs to another machine-id.
func IsOfOtherMachine(dir string, machineID statement.Hash) bool {
	s := AgentDir{dir: dir}
	return s.Has(machineFile) && s.CheckMachine(machineID) == ErrOtherMachine
}

// ReadAddresses returns the addresses in this host's token, to which users connect with ssh. It returns nil if the host
// is not enrolled.
func ReadAddresses(dir string, log *slog.Logger) []string {
	enrolment, err := (&AgentDir{dir: dir, log: log}).LoadEnrolment()
	if err != nil {
		return nil
	}
	return enrolment.TokenBody.Addresses
}

// ReadPoolTokenTime returns when this host's enrolment token was created, or zero if the host is not in a pool. It does
// not write to the state directory.
func ReadPoolTokenTime(dir string, log *slog.Logger) statement.Time {
	enrolment, err := (&AgentDir{dir: dir, log: log}).LoadEnrolment()
	if err != nil || enrolment.TokenBody.Pool == "" {
		return 0
	}
	return enrolment.TokenBody.Created
}
