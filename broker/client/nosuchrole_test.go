package client

import (
	"errors"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestErrorSuggestsARoleIfUserRequestsAnAccountByMistake(t *testing.T) {
	c := join(t, brokertest.New(t, nil), "alice")
	for typed, want := range map[statement.RoleName]broker.Wording{
		"postgres": {Text: "postgres is an account, not a role: role db-admin gives access to it",
			Hint: `pim-ssh request db-admin@db1 --why "…"`},
		"mysql": {Text: "no such role: mysql", Hint: "pim-ssh roles"},
	} {
		_, err := c.NewRequest(typed, "db1")
		got, refused := errors.AsType[*broker.Error](err)
		if !refused || got.Kind != broker.Missing || got.Msg != want.Text || got.Hint != want.Hint {
			t.Errorf("%s: %#v", typed, err)
		}
	}
}
