package storage

import (
	"errors"
	"fmt"

	"pim-ssh/broker"
)

// explainTokenRefusal rewords the brokers' refusals for someone who has a token file in front of them.
func explainTokenRefusal(err error) error {
	switch reason := broker.ReasonOf(err); reason.Code {
	case "statement-misplaced":
		return errors.New("it does not contain a host token")
	case "deployment-other":
		return errors.New("the token and the policy in the file are for different deployments")
	case "policy-behind", "policy-foreign":
		return errors.New("the token refers to a policy revision that is not in the file")
	case "key-foreign", "token-not-operator":
		return fmt.Errorf("the token is not signed by an operator (it names %s)", reason.Args[1])
	}
	return err
}

// enrolledAlready returns an error that says what has to happen before another enrolment. It never suggests deleting
// the whole spool, because the tombstones have to stay.
func (s *Spool) enrolledAlready() error {
	if !s.Has(EnrolledFile) {
		return fmt.Errorf("this host is already enrolled, but no broker has answered yet; it accepts a new token "+
			"once the brokers refuse the old one (see pim-hostd doctor); if no broker will ever answer, delete %s first",
			s.Path(EnrolmentFile))
	}
	name := "NAME"
	if _, host, err := s.Policy(); err == nil {
		name = string(host.Name)
	}
	return fmt.Errorf("this host is already enrolled; to change its labels, a steward runs: pim-ssh host label %s "+
		"KEY=VALUE; to enrol it as a new host, an operator must remove it first: pim-ssh host remove %[1]s --why TEXT", name)
}
