package broker

import (
	"encoding"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestRequestAndGrantIDsHaveTheSameSuffix(t *testing.T) {
	stem := StemOf(statement.HashOf([]byte("a request")))
	if got, err := ParseStem(string(stem)); err != nil || got != stem {
		t.Errorf("stem %v", err)
	}
	if got, err := ParsePrincipal(stem.Principal()); err != nil || got != stem {
		t.Errorf("principal %v", err)
	}
	if got, err := ParseUnit(stem.Unit()); err != nil || got != stem {
		t.Errorf("unit %v", err)
	}
	if stem.Request().Stem() != stem || stem.Grant().Stem() != stem || stem.SudoersFile() != string(stem.Grant()) {
		t.Error("ids do not share the stem")
	}
	good := strings.Repeat("a", 26)
	for _, bad := range []string{"", "r-", good, "g-" + good, "r-" + good[1:], "r-" + good + "a", "r-" +
		strings.ToUpper(good), "r-" + good[1:] + "1", "r-" + good[1:] + "/", " r-" + good} {
		if id, err := ParseRequestID(bad); err == nil {
			t.Errorf("%q parsed as %s", bad, id)
		}
	}
	for _, bad := range []string{"", "root", "pim-g-", "pim-g-" + good + " root", "pim-g-" + good + "\n", "pim-g-" +
		good + ".service", "PIM-G-" + good} {
		if stem, err := ParsePrincipal(bad); err == nil {
			t.Errorf("principal %q parsed as %s", bad, stem)
		}
	}
	for _, bad := range []string{"", "pim-g-" + good, "pim-g-" + good + ".scope", "x/pim-g-" + good + ".service"} {
		if stem, err := ParseUnit(bad); err == nil {
			t.Errorf("unit %q parsed as %s", bad, stem)
		}
	}
}

func TestUnmarshalTextRejectsMalformedIDs(t *testing.T) {
	stem := strings.Repeat("a", 26)
	for text, into := range map[string]encoding.TextUnmarshaler{
		stem: new(Stem), "r-" + stem: new(RequestID), "g-" + stem: new(GrantID),
	} {
		if into.UnmarshalText([]byte(text)) != nil || into.UnmarshalText([]byte(text+"/")) == nil {
			t.Errorf("%T does not accept exactly %s", into, text)
		}
	}
}
