package carryover

import (
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/statement"
)

// Open decodes an untrusted archive snapshot. It checks that p is signed by an operator of this deployment, and
// contains the hash of exactly this snapshot. The result keeps a reference to data.
func Open(data []byte, p statement.Proof, chain policy.Chain) (*Snapshot, error) {
	body, err := OpenStatement(p, chain)
	if err != nil {
		return nil, err
	}
	c, err := Parse(data)
	if err == nil && !c.IsNamedBy(body) {
		return nil, errors.New("the archive snapshot is not the one that the operator signed")
	}
	return c, err
}

// OpenStatement verifies that a message about the archive was signed by an operator. It tries the policy revision that
// the message names and every later one, because any of them may have been in force when brokers accepted the message.
// The message therefore stays valid after its operator has left.
func OpenStatement(p statement.Proof, chain policy.Chain) (statement.Archive, error) {
	body, opened, err := broker.OpenStatement[statement.Archive](chain, p)
	if err != nil {
		return body, fmt.Errorf("the operator's signed message about the archive: %w", err)
	}
	for revision := body.Policy.Revision; revision <= chain.Ref().Revision; revision++ {
		if doc, _ := chain.At(revision); doc.MayBe(statement.Operator, body.Person) && broker.CheckSigner(doc, opened) == nil &&
			mfa.CheckAdmin(doc, opened) == nil {
			return body, nil
		}
	}
	return body, fmt.Errorf("the message about the archive is not signed by a key of an operator named %s", body.Person)
}
