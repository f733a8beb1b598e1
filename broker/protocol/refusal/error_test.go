package refusal

import (
	"errors"
	"fmt"
	"io"
	"reflect"
	"testing"
)

func TestEveryErrorKindHasHTTPStatusAndExitCode(t *testing.T) {
	want := map[Kind][2]int{Invalid: {400, 1}, Denied: {403, 3}, Missing: {404, 4}, Conflict: {409, 7},
		Expired: {410, 6}, Unavailable: {503, 69}}
	for kind, codes := range want {
		if kind.HTTPStatus() != codes[0] || kind.ExitCode() != codes[1] {
			t.Errorf("%s: %d %d", kind, kind.HTTPStatus(), kind.ExitCode())
		}
	}
	if len(outcomes) != len(want) {
		t.Errorf("%d kinds in the table", len(outcomes))
	}
}

func TestARefusalKeepsItsKindArgumentsAndCause(t *testing.T) {
	err := fmt.Errorf("wrapped: %w", Refuse(Denied, "moon-wrong", 1, io.EOF))
	want := Reason{Code: "moon-wrong", Args: []string{"1"}, Cause: &Reason{Text: "EOF"}}
	if KindOf(err) != Denied || !errors.Is(err, io.EOF) || !reflect.DeepEqual(ReasonOf(err), want) {
		t.Errorf("%q: %+v", KindOf(err), ReasonOf(err))
	}
	if KindOf(io.EOF) != "" {
		t.Error("any error is a refusal")
	}
	if got := ReasonOf(Refusef(Denied, "", "free text")); got.Text != "free text" {
		t.Errorf("a refusal without a code has the reason %+v", got)
	}
}
