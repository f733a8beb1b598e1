package refusal

import "testing"

func TestEveryKindHasItsHTTPStatusAndExitCode(t *testing.T) {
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
