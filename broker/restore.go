package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/statement"
)

// CheckRestore decodes a signed restore and checks that a current operator of this deployment signed it. The caller
// must use RestoreFollows to check that it is newer than the restores that it already knows.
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

// CheckNewRestore verifies a signed restore from backup that the caller sees for the first time. It runs CheckRestore,
// and makes two more checks. The operator must have used the required MFA. If the policy has custodians, enough of them
// must have signed too: the same number as for break-glass access.
//
// These two checks are not repeated later, so that an accepted restore stays valid when the custodians change.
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

// RestoreFollows reports whether the restore r is newer than the one passed as "before", so it is false if someone
// replays an old restore. Each restore from backup has a higher epoch number than the last. If two operators chose the
// same number, the restore that was signed later wins.
func RestoreFollows(r, before statement.Restore) bool {
	return r.Epoch > before.Epoch || (r.Epoch == before.Epoch && r.Created > before.Created)
}
