package yamlfile

import (
	"reflect"
	"strings"
	"testing"
)

type savedSettings struct {
	Broker string   `yaml:"broker"`
	Accept []string `yaml:"accept"`
}

// onlyReleasesAccept are files that 0.3.0 accepts and Decode refuses, with what they mean to that release.
var onlyReleasesAccept = map[string]savedSettings{
	"broker: a:1\n---\nbroker: b:1\n":                       {Broker: "a:1"},
	"---\nbroker: a:1\n---\nunknown: 1\n---\naccept: [x]\n": {Broker: "a:1"},
	"broker: a:1\n...\naccept: [x]\n":                       {Broker: "a:1"},
	"# a comment\n---\n# another\n---\nbroker: a:1\n":       {Broker: "a:1"},
	"broker: a:1\naccept:\n  - x\u00a0\n":                   {"a:1", []string{"x\u00a0"}},
}

func TestSavedYAMLFilesThatOlderReleasesAcceptedAreStillAccepted(t *testing.T) {
	for file, released := range onlyReleasesAccept {
		var got savedSettings
		if err := DecodeSaved("a.yaml", []byte(file), &got); err != nil || !reflect.DeepEqual(got, released) {
			t.Errorf("%q: got %+v, %v; want %+v", file, got, err, released)
		}
		if Decode("a.yaml", []byte(file), nil, new(savedSettings)) == nil {
			t.Errorf("Decode accepts %q", file)
		}
	}
}

func TestSavedYAMLFileIsRefusedIfItHasMistakesOrExceedsLimits(t *testing.T) {
	for _, file := range []string{"unknown: 1\n", "broker: a\nbroker: b\n", "accept: " + strings.Repeat("[", 1000),
		aliasesOfAliases(), "broker: a\n" + strings.Repeat(" ", MaxSize)} {
		if err := DecodeSaved("a.yaml", []byte(file), new(savedSettings)); err == nil {
			t.Errorf("accepted %.40q", file)
		} else if strings.Contains(err.Error(), "invalid YAML") {
			t.Errorf("the parser got %.40q: %v", file, err)
		}
	}
}

func FuzzDecodeSaved(f *testing.F) {
	for file := range onlyReleasesAccept {
		f.Add([]byte(file))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var saved, strict savedSettings
		err := DecodeSaved("a.yaml", data, &saved)
		if Decode("a.yaml", data, nil, &strict) == nil && (err != nil || !reflect.DeepEqual(saved, strict)) {
			t.Fatalf("got %+v, %v; Decode gives %+v", saved, err, strict)
		}
	})
}
