package storage

import (
	"errors"
	"fmt"

	"pim-ssh/broker"
)

// explainTokenRefusal rewrites an error from verifying a token, so that it says what is wrong with the user's token
// file. The original messages are written for a broker that refuses a message.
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

// Hints for a machine whose saved enrolment does not belong to it, such as a cloned VM. None suggests pim-ssh host
// remove, because a clone shares its name with the original, which would be removed.
const (
	ReplaceHint  = "get a join code from pim-ssh host add NAME, then run here: pim-hostd join CODE --replace"
	EnrolledHint = "check that you are on the right machine; to change its labels: pim-ssh host label NAME KEY=VALUE; " +
		"if it is a clone, or its machine-id or the deployment is new, " + ReplaceHint
	CloneHint = "stop the clone; or get a join code from pim-ssh host add NAME, then run on the clone: pim-hostd join CODE --replace"
)

// ErrOtherMachine is why the agent does not start after /etc/machine-id has changed.
var ErrOtherMachine = errors.New("the state directory was copied from a machine with a different machine-id, or this " +
	"machine has a new one; " + ReplaceHint)
