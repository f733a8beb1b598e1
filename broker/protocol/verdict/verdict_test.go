package verdict

import "testing"

func TestVerdictIsVerifiedOnlyIfNoProblemWasFound(t *testing.T) {
	missing := Reason{State: Incomplete}
	forged := Reason{State: Failed}
	for name, try := range map[string]struct {
		got     Verdict
		want    State
		reasons int
	}{
		"no reason":                     {Of(), Verified, 0},
		"something missing":             {Of(missing), Incomplete, 1},
		"forged, then missing":          {Of(forged, missing), Failed, 2},
		"a reason without a state":      {Of(Reason{}), Failed, 1},
		"a reason that claims to check": {Of(Reason{State: Verified}), Incomplete, 1},
		"two verified parts":            {Of().And(Of()), Verified, 0},
		"one incomplete part":           {Of().And(Of(missing)), Incomplete, 1},
		"one failed part":               {Of(forged).And(Of(missing)), Failed, 2},
		"a part that was not checked":   {Of().And(Verdict{}), Failed, 0},
	} {
		if try.got.State != try.want || len(try.got.Reasons) != try.reasons {
			t.Errorf("%s: %+v, want %s with %d reasons", name, try.got, try.want, try.reasons)
		}
	}
}
