package about

import (
	"runtime"
	"strings"
	"testing"
)

func TestHelpAndVersionFlagsWorkOnlyAsSoleArgument(t *testing.T) {
	p := Program{Name: "pim-record", Version: "1.2.3", Help: "the help\n"}
	for line, want := range map[string]string{
		"--help":                "the help\n",
		"-h":                    "the help\n",
		"--version":             "pim-record 1.2.3 unknown " + runtime.Version() + "\n",
		"":                      "",
		"login":                 "",
		"login --help":          "",
		"--version --required":  "",
		"sudo --socket version": "",
	} {
		if got, asked := p.answer(strings.Fields(line)); got != want || asked != (want != "") {
			t.Errorf("%q: got %q, %t; want %q", line, got, asked, want)
		}
	}
}
