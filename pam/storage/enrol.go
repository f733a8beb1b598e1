package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Enrol verifies the token file in data, generates a new identity key, and sets up the state directory. It does not
// contact the brokers. The agent sends the enrolment later, when it first connects.
//
// Enrol fails if the host is already enrolled. The exceptions are a host that an operator has removed, and a host that
// the brokers refuse or no longer know.
func (s *AgentDir) Enrol(data []byte, machineID statement.Hash, keyType statement.KeyType,
	random io.Reader) (broker.Host, error) {
	if _, err := s.Read(EnrolmentFile); !errors.Is(err, fs.ErrNotExist) && !s.MayEnrolAgain() {
		return broker.Host{}, broker.Refusef(broker.Conflict, EnrolledHint, "this host is already enrolled")
	}

	enrolment, err := checkTokenFile(data)
	if err != nil {
		return broker.Host{}, err
	}
	token := enrolment.TokenBody
	if now := statement.TimeOf(s.now()); now > token.Expires || now > token.NotAfter {
		return broker.Host{},
			fmt.Errorf("the token expired at %s: ask an operator to run pim-ssh host add %s",
				token.Expires, token.Name)
	}

	enrolment.Identity, _, err = policy.KeyTypeIn(enrolment.Chain.Current().V, keyType).NewKey(random)
	if err != nil {
		return broker.Host{}, fmt.Errorf("identity key: %w", err)
	}
	return enrolment.Host, s.install(enrolment, machineID)
}

// CopyEnrolmentFrom replaces this state directory's enrolment with that of a temporary one.
func (s *AgentDir) CopyEnrolmentFrom(temporary *AgentDir, machineID statement.Hash) error {
	enrolment, err := temporary.LoadEnrolment()
	if err != nil {
		return err
	}
	return s.install(enrolment, machineID)
}

func (s *AgentDir) install(enrolment Enrolment, machineID statement.Hash) (err error) {
	if err := s.removeHostFiles(s.filesReplacedBy(enrolment)); err != nil {
		return err
	}
	if err := s.putIdentity(enrolment.Identity); err != nil {
		return err
	}

	for revision := uint64(1); revision <= enrolment.Chain.Ref().Revision; revision++ {
		if err := s.putRevision(enrolment.Chain, revision); err != nil {
			return err
		}
	}
	// Do not overwrite this file if an earlier enrolment left it. It may record a newer policy revision than the
	// token's.
	if !s.Has(NewestPolicyFile) {
		err = s.PutJSON(enrolment.Chain.Ref(), NewestPolicyFile)
	}
	return errors.Join(err, s.Put([]byte(machineID.String()+"\n"), machineFile), s.putEnrolment(enrolment))
}
