package mfa

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RequiredOfAdmin returns the MFA that the policy requires for a message that only a steward or only an operator may
// sign, and NoFactor for any other message. Blocks and revocations need none: they only take access away, and must not
// wait until someone finds a security key. Package policy checks the signatures on revisions.
func RequiredOfAdmin(doc *policy.Document, body statement.Body) policy.FactorKind {
	var ofOperator, ofSteward bool
	switch b := body.(type) {
	case statement.Removal, statement.Restore, statement.Cluster, statement.Archive:
		ofOperator = true
	case statement.HostToken:
		ofOperator = b.Pool == ""
	case statement.Factor:
		ofOperator = b.Action == statement.ResetFactor
	case statement.Block:
		ofSteward = b.Lift
	case statement.SubjectBlock:
		ofSteward = b.Lift
	}
	switch {
	case ofOperator:
		return doc.OperatorSecondFactor
	case ofSteward:
		return doc.Stewards.SecondFactor
	}
	return policy.NoFactor
}

// CheckAdmin refuses a message of any kind whose signature lacks the MFA of RequiredOfAdmin. The caller checks that its
// signer is a steward or an operator.
func CheckAdmin(doc *policy.Document, o statement.Opened) error {
	return checkAdminFactor(RequiredOfAdmin(doc, o.Body), o)
}
