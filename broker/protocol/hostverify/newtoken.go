package hostverify

import (
	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/poolenrol"
	"pim-ssh/broker/statement"
)

// VerifyNewToken verifies the token of a machine that is enrolling now, under the current policy. It does not check
// whether an operator's token has expired. Brokers check that in a later step, where the refusal is written to the
// audit log.
//
// The brokers' state machine calls this function, so its checks and their order must not change for a released rules
// version.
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

func (t Token) checkNewInPool(c policy.Chain, now statement.Time) error {
	until, err := poolenrol.CheckToken(c, t.body, t.opened)
	if err == nil && now > until {
		return broker.Refuse(broker.Expired, "pool-token-expired", t.body.Name, until)
	}
	return err
}
