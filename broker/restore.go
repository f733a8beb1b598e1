package broker

import (
	"pim-ssh/broker/mfa"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// CheckRestore opens a restore statement and checks that a current operator of this deployment signed it. Whether its
// epoch comes after those that the caller knows is for the caller to check, with RestoreFollows.
//
// Being eligible for an operator role is enough, because no grant can be requested while the brokers are down.
func CheckRestore(c policy.Chain, p statement.Proof) (statement.Restore, error) {
	body, o, err := OpenStatement[statement.Restore](c, p)
	if err != nil {
		return statement.Restore{}, err
	}
	if err := CheckSigner(c.Current(), o); err != nil {
		return statement.Restore{}, err
	}
	if !c.Current().MayBe(statement.Operator, body.Person) {
		return statement.Restore{}, Refuse(Denied, "restore-not-operator", body.Person)
	}
	return body, nil
}

// CheckNewRestore is CheckRestore for somebody who has not accepted the restore before: it must show the MFA that
// operators need, and where the policy has custodians, as many as open a host must have signed it besides the operator.
// Once accepted, a restore stays valid whoever the custodians are later.
func CheckNewRestore(c policy.Chain, p statement.Proof) (statement.Restore, error) {
	body, err := CheckRestore(c, p)
	if err != nil {
		return body, err
	}
	_, o, err := statement.OpenAs[statement.Restore](p)
	if err != nil {
		return body, Refuse(Invalid, "statement-unsound", err)
	}
	if err := mfa.CheckOperator(c.Current(), o); err != nil {
		return body, err
	}
	breakglass := c.Current().Breakglass
	signed := 0
	for _, signer := range o.Signers[1:] {
		if _, is := breakglass.Custodian(signer.Key); !is {
			return body, Refuse(Denied, "restore-signed-by-stranger", signer.Key.Fingerprint())
		}
		signed++
	}
	if breakglass != nil && signed < breakglass.Needed {
		return body, Refuse(Denied, "restore-without-custodians", signed, breakglass.Needed)
	}
	return body, nil
}

// RestoreFollows reports whether a restore comes after another, by epoch and, when two operators chose the same number,
// by time. An old restore that is shown again never does.
func RestoreFollows(r, before statement.Restore) bool {
	return r.Epoch > before.Epoch || (r.Epoch == before.Epoch && r.Created > before.Created)
}
