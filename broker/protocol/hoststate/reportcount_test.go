package hoststate_test

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

func FuzzOpenTally(f *testing.F) {
	key := brokertest.Key(f)
	identity, _ := statement.KeyOf(key.PublicKey())
	f.Add([]byte(`{"at":"2026-12-01T00:00:00Z","last":7,"backlog":true,"later":1}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		for _, kind := range []statement.Kind{"tally", statement.KindReport} {
			p, _ := statement.SignPayload(kind, payload, key)
			if _, err := hoststate.OpenReportCount(p, identity); err == nil && kind != "tally" {
				t.Errorf("a %s counts as a tally", kind)
			}
		}
	})
}
