package policy

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestInvalidListOfHostsKeptFromFormerOperatorIsRefused(t *testing.T) {
	pin := PinOf(statement.Proof{Payload: []byte("enrolment")})
	for want, c := range map[string]struct {
		version int
		of      statement.Person
		pins    []Pin
	}{
		"":                        {5, "alice", []Pin{pin}},
		"format 5":                {4, "alice", []Pin{pin}},
		"still an operator's key": {5, "dave", nil},
		"twice":                   {5, "alice", []Pin{pin, pin}},
		"not 16 bytes":            {5, "alice", []Pin{pin[1:]}},
	} {
		doc := example()
		doc.V = c.version
		doc.Pins = map[statement.Key][]Pin{doc.People[c.of].Keys[0]: c.pins}
		if err := doc.Check(); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("want %q: %v", want, err)
		}
	}
}
