package server

import (
	"crypto/rand"
	"errors"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// TestTOTPCheckAcceptsOnlyValidCodesForUsersOwnSecret judges codes as one of two brokers, and as one that came later.
func TestTOTPCheckAcceptsOnlyValidCodesForUsersOwnSecret(t *testing.T) {
	key, signer := brokertest.PrivateKey(t)
	laterKey, _ := brokertest.PrivateKey(t)
	private, later := signtest.Unsealer(key), signtest.Unsealer(laterKey)
	seed, err := totp.Generate(rand.Reader, "alice")
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := totp.Seal(seed, &policy.Document{Brokers: map[statement.BrokerName]policy.Broker{
		"b1": {Identity: signtest.Public(brokertest.Key(t))}, "b2": {Identity: signtest.Public(signer)}}})
	if err != nil {
		t.Fatal(err)
	}
	now := brokertest.Now()
	step := totp.StepAt(now)
	right, err := seed.Code(step)
	if err != nil {
		t.Fatal(err)
	}
	for name, try := range map[string]struct {
		code string
		want broker.CodeCheck
	}{
		"right":                  {right, broker.CodeCheck{Right: true, Step: step}},
		"wrong":                  {string('0'+('9'-right[0])) + right[1:], broker.CodeCheck{}},
		"a recovery code":        {seed.Recovery[6], broker.CodeCheck{Right: true, Recovery: 7}},
		"no recovery code of it": {"aaaaa-aaaaa", broker.CodeCheck{}},
	} {
		try.want.Seed = statement.HashOf(sealed)
		if got, err := checkCode(sealed, private, "alice", try.code, now); err != nil || *got != try.want {
			t.Errorf("%s: %+v, %v: want %+v", name, got, err, try.want)
		}
	}
	if _, err := checkCode(sealed, later, "alice", right, now); !errors.Is(err, totp.ErrForeign) {
		t.Errorf("a broker that was added later: %v", err)
	}
	if _, err := checkCode(sealed, private, "bob", right, now); err == nil {
		t.Error("a copied seed works for another person")
	}
	if _, err := checkCode(nil, private, "alice", right, now); err == nil {
		t.Error("an empty seed is accepted")
	}
}
