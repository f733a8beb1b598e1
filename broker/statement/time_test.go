package statement_test

import (
	"testing"

	"pim-ssh/broker/statement"
)

// A state file with the year 1 in it could not be read again.
func TestTheZeroTimeIsWrittenAsEmptyText(t *testing.T) {
	if text, err := statement.Time(0).MarshalText(); err != nil || len(text) != 0 {
		t.Errorf("the zero time is written as %q, with the error %v", text, err)
	}
}
