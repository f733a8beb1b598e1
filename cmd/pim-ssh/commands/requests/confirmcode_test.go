package requests

import (
	"testing"

	"pim-ssh/broker/statement"
)

func TestParseConfirmationCodeToleratesCaseSeparatorsAndLookalikes(t *testing.T) {
	for typed, want := range map[string]statement.AskCode{
		"k7m2-9qxt": "k7m29qxt", "K7M2 9QXT": "k7m29qxt", "k-7-m-2-9-q-x-t": "k7m29qxt", "oOiI-lL01": "00111101",
		// a long s, whose capital is S
		"": "", "k7m2-9qx": "", "k7m2-9qxtt": "", "k7m2-9qxu": "", "k7m2/9qxt": "", "k7m2-9qx\u017f": "",
	} {
		got, err := parseConfirmationCode(typed)
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v; want %q", typed, got, err, want)
		}
	}
}
