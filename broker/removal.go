package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/statement"
)

// CheckRemoval decodes a host's removal and checks that an operator of this deployment signed it. It uses the policy
// revision that the removal names, so that the removal stays valid after that operator leaves.
func CheckRemoval(c policy.Chain, p statement.Proof) (statement.Removal, error) {
	body, o, err := OpenStatement[statement.Removal](c, p)
	if err != nil {
		return statement.Removal{}, err
	}
	policyThen := c.Until(body.Policy.Revision).Current()
	if err := CheckSigner(policyThen, o); err != nil {
		return statement.Removal{}, err
	}

	if !policyThen.MayBe(statement.Operator, body.Person) {
		return statement.Removal{}, Refuse(Denied, "removal-signer-not-operator", body.Name, body.Person)
	}
	if err := mfa.CheckOperator(policyThen, o); err != nil {
		return statement.Removal{}, err
	}
	return body, nil
}
