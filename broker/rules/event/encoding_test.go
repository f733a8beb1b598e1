package event

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker"
)

// goldenLeaves returns an encoded event of each kind from package fsm's test data. That package's tests check that the
// state machine produces these events.
func goldenLeaves(t testing.TB) map[broker.EventKind][]byte {
	t.Helper()
	leaves := map[broker.EventKind][]byte{}
	for _, kind := range Kinds() {
		data, err := os.ReadFile("../fsm/testdata/events/" + string(kind) + ".json")
		if err != nil {
			t.Fatal(err)
		}
		leaves[kind] = bytes.TrimSuffix(data, []byte("\n"))
	}
	return leaves
}

func TestEveryKindOfEventDecodesAndEncodesToItsGoldenFile(t *testing.T) {
	for kind, leaf := range goldenLeaves(t) {
		e, err := Decode(leaf)
		if err != nil {
			t.Errorf("%s: %v", kind, err)
			continue
		}
		if again, err := Encode(e); err != nil || !bytes.Equal(again, leaf) || kindOf(e) != kind {
			t.Errorf("%s is a %s, and encodes as %s (%v)", kind, kindOf(e), again, err)
		}
		if unchecked, err := DecodeUnchecked(leaf); err != nil || !reflect.DeepEqual(unchecked, e) {
			t.Errorf("%s without checks: %+v (%v)", kind, unchecked, err)
		}
		if _, found := ProofOf(e); found != bytes.Contains(leaf, []byte(`"proof":{`)) {
			t.Errorf("%s: ProofOf finds a statement: %v", kind, found)
		}
		for _, other := range Kinds() {
			if MayBeKind(leaf, other) != (other == kind) {
				t.Errorf("%s: MayBeKind(%s) is wrong", kind, other)
			}
		}
	}
}

func TestOnlyOneEncodingOfAnEventIsAccepted(t *testing.T) {
	leaf := string(goldenLeaves(t)["DecisionFiled"])
	cases := map[string][2]string{
		"an unknown member":       {`"person":`, `"x":1,"person":`},
		"a duplicate member":      {`"person":"bob"`, `"person":"bob","person":"bob"`},
		"a member in other case":  {`"person":`, `"Person":`},
		"a space":                 {`,"person":`, `, "person":`},
		"members in other order":  {`"v":1,"index":`, `"index":`},
		"an id of another shape":  {`"request":"r-`, `"request":"x-`},
		"a time of another shape": {`T08:00:00Z`, `T08:00:00+00:00`},
		"another kind's proof":    {`"kind":"DecisionFiled"`, `"kind":"RequestWithdrawn"`},
		"an escaped letter":       {`"person":"bob"`, `"person":"\u0062ob"`},
	}
	for name, c := range cases {
		touched := strings.Replace(leaf, c[0], c[1], 1)
		if touched == leaf {
			t.Errorf("%s: nothing to touch", name)
		}
		if _, err := Decode([]byte(touched)); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	for _, data := range []string{leaf + " ", leaf + "{}", " " + leaf, leaf[1:], ""} {
		if _, err := Decode([]byte(data)); err == nil {
			t.Errorf("accepted %.20q…", data)
		}
	}
}

func TestUnknownVersionErrorIsOnlyForEventsFromNewerRelease(t *testing.T) {
	raised := string(goldenLeaves(t)["RulesRaised"])
	rules := regexp.MustCompile(`"rules":\d+`)
	for leaf, later := range map[string]bool{
		`{"v":2,"index":0,"at":"","kind":"RequestExpired","request":""}`:    true,
		`{"v":1,"index":0,"at":"","kind":"GrantProlonged"}`:                 true,
		rules.ReplaceAllString(raised, fmt.Sprint(`"rules":`, Rules+1)):     true,
		rules.ReplaceAllString(raised, fmt.Sprint(`"rules":`, OldestRules)): false,
		`{"v":1,"index":0,"at":"","kind":"RequestExpired","x":1}`:           false,
	} {
		if _, err := Decode([]byte(leaf)); err == nil || errors.Is(err, ErrUnknownVersion) != later {
			t.Errorf("%.80s: %v", leaf, err)
		}
	}
}
