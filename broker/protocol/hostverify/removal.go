package hostverify

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Removal is a verified message that removes a host. Its signer was an operator under the policy revision that the
// message refers to.
type Removal struct {
	body   statement.Removal
	signer statement.Signer
}

// VerifyRemoval verifies the removal of a host.
func VerifyRemoval(c policy.Chain, p statement.Proof) (Removal, error) {
	body, err := broker.CheckRemoval(c, p)
	if err != nil {
		return Removal{}, err
	}
	_, opened, err := statement.OpenAs[statement.Removal](p)
	if err != nil {
		return Removal{}, err
	}
	return Removal{body, opened.Signers[0]}, nil
}

// Body returns what the operator signed.
func (r Removal) Body() statement.Removal { return r.body }

// Signature returns the operator's signing key together with its security key flags.
func (r Removal) Signature() statement.Signer { return r.signer }
