package main

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const exampleFile = "../../packaging/examples/host.yaml"

func TestExampleHostYAMLEqualsDefaults(t *testing.T) {
	without, err := readConfig("testdata/none.yaml")
	if err != nil {
		t.Fatal(err)
	}
	with, err := readConfig(exampleFile)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(without, with); diff != "" {
		t.Errorf("(-without +with):\n%s", diff)
	}
}

// The lines of the example behind # must be valid too.
func TestCommentedOutSettingsInExampleHostYAMLAreValid(t *testing.T) {
	text, err := os.ReadFile(exampleFile)
	if err != nil {
		t.Fatal(err)
	}
	shown := strings.NewReplacer("exempt: []", "exempt:", "accept: []", "accept:", "\n#  ",
		"\n  ").Replace(string(text))
	c, err := parseConfig("host.yaml", []byte(shown))
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Exempt) != 2 || c.Exempt[1].Account != "backup" || c.Exempt[1].As != "root" ||
		len(c.Exempt[1].Commands) != 1 || len(c.Accept) != 1 {
		t.Errorf("%+v", c)
	}
}
