package hostverify

import (
	"pim-ssh/broker"
	"pim-ssh/broker/mfa"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/poolenrol"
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

// Signature returns that key with the MFA that it showed.
func (t Token) Signature() statement.Signer {
	if len(t.opened.Signers) == 0 {
		return statement.Signer{}
	}
	return t.opened.Signers[0]
}

// VerifyNewToken verifies the token of a machine that enrols now, under the current policy. It does not check when an
// operator's token expires, because brokers log that refusal.
//
// Brokers decide by it, so its refusals and their order must not change for released rules.
func VerifyNewToken(c policy.Chain, p statement.Proof, now statement.Time) (Token, error) {
	t, err := openToken(c, p)
	if err == nil && t.body.Pool == "" {
		err = t.checkSigner(c.Current())
	}
	if err == nil && t.body.Created > now.Add(broker.MaxAhead) {
		err = broker.Refuse(broker.Denied, "token-future", t.body.Name, t.body.Created)
	}
	if err == nil && t.body.Pool != "" {
		err = t.checkNewInPool(c, now)
	}
	if err != nil {
		return Token{}, err
	}
	return t, nil
}

// VerifyToken checks that the current policy admits a token, at any time and without a cloud provider's signature. It
// is for a broker that has verified the token with VerifyNewToken before, and for the host that holds the token.
// Everyone else uses Claim.Verify.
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

// checkSigner checks that the token's key belongs to its pool, or to an operator who used the required MFA.
// Only brokers can check that an operator by role had an open window.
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
	return mfa.CheckAdmin(doc, t.opened)
}

func (t Token) checkNewInPool(c policy.Chain, now statement.Time) error {
	until, err := poolenrol.CheckToken(c, t.body, t.opened)
	if err == nil && now > until {
		return broker.Refuse(broker.Expired, "pool-token-expired", t.body.Name, until)
	}
	return err
}

// checkProvider checks that a pool admits the token, including the signature of the pool's cloud provider.
func (t Token) checkProvider(c policy.Chain) error {
	_, err := poolenrol.CheckToken(c, t.body, t.opened)
	return err
}
