package hostverify

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Removal is the removal of a machine, signed by someone who was an operator in the revision that it names.
type Removal struct {
	body   statement.Removal
	signer statement.Key
}

// VerifyRemoval verifies the removal of a host.
func VerifyRemoval(c policy.Chain, p statement.Proof) (Removal, error) {
	body, err := broker.CheckRemoval(c, p)
	if err != nil {
		return Removal{}, err
	}
	opened, err := statement.Open(p)
	if err != nil {
		return Removal{}, err
	}
	return Removal{body, opened.Signers[0].Key}, nil
}

// Body returns what the operator signed.
func (r Removal) Body() statement.Removal { return r.body }

// Signer returns the operator's key.
func (r Removal) Signer() statement.Key { return r.signer }
