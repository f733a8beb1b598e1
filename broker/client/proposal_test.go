package client

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestClientRemembersOnlyTheNewestRevisionsThatItsUserSigned(t *testing.T) {
	c := join(t, brokertest.New(t, nil), "dave")
	for number := range uint64(maxSigned + 1) {
		for range 2 {
			if err := c.NoteSigned(statement.PolicyRef{Revision: number + 1}); err != nil {
				t.Fatal(err)
			}
		}
	}
	signed, err := c.SignedRevisions()
	if err != nil || len(signed) != maxSigned || signed[0].Revision != 2 {
		t.Errorf("%v, %v", signed, err)
	}
}
