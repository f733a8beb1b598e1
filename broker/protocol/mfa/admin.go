package mfa

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RequiredOfAdmin returns the MFA that the policy requires for a steward-only or operator-only message, and NoFactor
// for any other message. Blocks and revocations need no MFA: they only take access away, and must not wait until
// someone finds a security key. Package policy checks the signatures on revisions.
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

// CheckAdmin refuses a message whose signature lacks the MFA that RequiredOfAdmin demands. The caller checks that the
// signer is a steward or an operator.
func CheckAdmin(doc *policy.Document, o statement.Opened) error {
	return checkAdminFactor(RequiredOfAdmin(doc, o.Body), o)
}
