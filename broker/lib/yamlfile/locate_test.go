package yamlfile

import "testing"

func TestPositionOfYAMLKeyFallsBackToItsNearestExistingParent(t *testing.T) {
	const file = "listen: a\npool: &p {url: u}\nfeed:\n  - name: a\n    url: b\n  - *p\n"
	for want, path := range map[string][]any{
		"a.yaml":      {"accept"},
		"a.yaml:1:1":  {"listen"},
		"a.yaml:5:5":  {"feed", 0, "url"},
		"a.yaml:4:5":  {"feed", 0, "events"},
		"a.yaml:2:11": {"feed", 1, "url"},
		"a.yaml:3:1":  {"feed", 2},
	} {
		if got := Locate("a.yaml", []byte(file), path...); got != want {
			t.Errorf("%v: got %s, want %s", path, got, want)
		}
	}
	if got := Locate("a.yaml", nil, "listen"); got != "a.yaml" {
		t.Errorf("in an empty file: got %s", got)
	}
}
