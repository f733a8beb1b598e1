package hostverify

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/statement"
)

// Token is an enrolment token that an operator or a pool signed.
type Token struct {
	body   statement.HostToken
	opened statement.Opened
}

// Body returns what the token says.
func (t Token) Body() statement.HostToken { return t.body }

// Signer returns the key that signed the token.
func (t Token) Signer() statement.Key { return t.Signature().Key }

// Signature returns the signing key together with its security key flags.
func (t Token) Signature() statement.Signer {
	if len(t.opened.Signers) == 0 {
		return statement.Signer{}
	}
	return t.opened.Signers[0]
}

// VerifyToken checks that the current policy admits an enrolment token. It checks neither the time nor a cloud
// provider's signature. It is meant for a broker that has already verified the token with VerifyNewToken, and for the
// host that holds the token. Everyone else uses Claim.Verify.
func VerifyToken(c policy.Chain, p statement.Proof) (Token, error) {
	t, err := openToken(c, p)
	if err == nil {
		err = t.checkSigner(c.Current())
	}
	if err != nil {
		return Token{}, err
	}
	return t, nil
}

func openToken(c policy.Chain, p statement.Proof) (Token, error) {
	body, opened, err := broker.OpenStatement[statement.HostToken](c, p)
	return Token{body, opened}, err
}

// checkSigner checks that the key that signed the token belongs to the token's pool, or to an operator who used the
// required MFA. If the signer is an operator through an admin role, only brokers can check that their grant was active.
func (t Token) checkSigner(doc *policy.Document) error {
	if t.body.Pool != "" {
		return poolenrol.CheckMember(doc, t.body, t.Signer())
	}
	if err := broker.CheckSigner(doc, t.opened); err != nil {
		return err
	}
	if !doc.MayBe(statement.Operator, t.body.Person) {
		return broker.Refuse(broker.Denied, "token-not-operator", t.body.Name, t.body.Person)
	}
	return mfa.CheckOperator(doc, t.opened)
}

// checkProvider checks that a pool admits the token, including the signature of the pool's cloud provider.
func (t Token) checkProvider(c policy.Chain) error {
	_, err := poolenrol.CheckToken(c, t.body, t.opened)
	return err
}
