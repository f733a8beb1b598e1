package idtoken_test

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/idtoken"
)

func verify(compact string, keys ...idtoken.Key) error {
	token, err := idtoken.Parse(compact)
	if err == nil {
		_, err = token.Verify(keys)
	}
	return err
}

func TestCachedTokenIsRefusedIfItIsAlteredOrItsKeyIsWithdrawn(t *testing.T) {
	p := brokertest.NewProvider(t, "corp")
	other := brokertest.NewProvider(t, "other")
	zoe := p.Token(brokertest.Claims{"sub": "zoe"})
	eve := p.Token(brokertest.Claims{"sub": "eve"})
	if err := verify(zoe, p.Key); err != nil {
		t.Fatal(err)
	}
	spliced := eve[:strings.LastIndex(eve, ".")] + zoe[strings.LastIndex(zoe, "."):]
	for range 2 {
		for name, err := range map[string]error{
			"the key was withdrawn":            verify(zoe),
			"another key has its ID":           verify(zoe, idtoken.Key{ID: p.Key.ID, Public: other.Key.Public}),
			"its signature is on other claims": verify(spliced, p.Key),
		} {
			if err != idtoken.ErrNoKey {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
	if n := testing.AllocsPerRun(10, func() { _ = verify(zoe, p.Key) }); n > 5 {
		t.Errorf("the token was parsed or verified again, with %v allocations", n)
	}
}
