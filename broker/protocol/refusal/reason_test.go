package refusal

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"io"
	"reflect"
	"strings"
	"testing"
)

func TestReasonForRefusalIsEncodedEitherAsTextOrAsErrorCode(t *testing.T) {
	for text, reason := range map[string]Reason{
		`""`: {}, `"too late"`: {Text: "too late"}, `{"code":"code-wrong"}`: {Code: "code-wrong"},
	} {
		var back Reason
		got, err := json.Marshal(reason)
		if err != nil || string(got) != text || json.Unmarshal(got, &back) != nil || !reflect.DeepEqual(back, reason) {
			t.Errorf("%s: encoded as %s, %v; decoded as %+v", text, got, err, back)
		}
		if reason.IsZero() != (text == `""`) {
			t.Errorf("%s: zero: %v", text, reason.IsZero())
		}
	}
}

func TestMalformedReasonForRefusalCanBeNeitherDecodedNorEncoded(t *testing.T) {
	for _, text := range []string{`{}`, `{"code":"code-wrong","args":1}`, "\"\xff\""} {
		if new(Reason).UnmarshalJSONFrom(jsontext.NewDecoder(strings.NewReader(text))) == nil {
			t.Errorf("%q is decoded", text)
		}
	}
	for _, reason := range []Reason{{Text: "\xff"}, {Code: "\xff"}} {
		if reason.MarshalJSONTo(jsontext.NewEncoder(io.Discard)) == nil {
			t.Errorf("%q is encoded", reason)
		}
	}
}

func TestRefusalIsShownAsRawCodeUnderRulesOlderThanTheCode(t *testing.T) {
	cutShort := Reason{Code: "grant-lapsed", Args: []string{"g-1"}}
	for rules, want := range map[int]string{3: "grant-lapsed g-1", 4: "grant g-1 expired at {lapsed}"} {
		if got := cutShort.WordedBy(rules, nil).Text; got != want {
			t.Errorf("rules %d: got %q, want %q", rules, got, want)
		}
	}
	text := Reason{Text: "too late"}
	if e := text.Refusal(Expired, new("ask again")); e.Msg != "too late" || e.Hint != "ask again" {
		t.Errorf("with a recorded hint: %+v", *e)
	}
	if e := (Reason{Code: "code-wrong"}).Refusal(Denied, nil); !strings.Contains(e.Hint, "--totp") {
		t.Errorf("without a recorded hint: %+v", *e)
	}
}
