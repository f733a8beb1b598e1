package hinttest

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestHintScannerFindsSuggestedCommandsInEveryFileType(t *testing.T) {
	want := []Hint{
		{Words: []string{"host", "remove", Unknown, "--yes"}, Whole: true},
		{Words: []string{"show"}},
	}
	for file, source := range map[string]string{
		"sum.go":    `package p; var s = "try: pim-ssh " + "host remove " + name + " --yes; pim-ssh show has more"`,
		"format.go": `package p; var s = "a" + f("run pim-ssh host remove %[1]s --yes, or see pim-ssh show.")`,
		"module.c":  `say("try: pim-ssh host "` + "\n" + `"remove %s --yes\nsee pim-ssh show");`,
		"rules.yml": `text: pim-ssh host remove {{ $labels.host }} --yes (see pim-ssh show)`,
	} {
		var got []Hint
		if err := eachText(file, source, func(_ int, text string) { got = append(got, In(text, "pim-ssh")...) }); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", file, diff)
		}
	}
}
