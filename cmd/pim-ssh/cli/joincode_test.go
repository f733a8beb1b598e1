package cli

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/invite"
)

var (
	firstLine  = invite.Line{Kind: invite.Broker, Address: "pim1.corp.example:7443", Expires: 1}
	secondLine = invite.Line{Kind: invite.Broker, Address: "b2:7443", Expires: 1}
)

func TestJoinCodesMayBeWrappedOrPastedWithTheirCommand(t *testing.T) {
	a := firstLine.Text()
	b := secondLine.Text()
	for _, typed := range []string{a + " " + b, a[:70] + "\r\n" + a[70:] + " " + b, "pim-ssh init " + a + "\npim-ssh init " + b,
		"$ pim-ssh init '" + a + "'\n$ pim-ssh init \"" + b + "\"", "`pim-ssh cluster add " + a + " " + b + "`.",
		"```sh\ndave@desk:~$ pim-ssh init “" + a + "”\n```\n‘" + b + "’"} {
		for _, args := range [][]string{{typed}, strings.Fields(typed)} {
			if got, err := ReadJoinCodes(args, invite.Broker); !slices.Equal(got, []invite.Line{firstLine, secondLine}) {
				t.Errorf("%q: %v, %v", args, got, err)
			}
		}
	}
	for _, typed := range []string{"", "pim-ssh init", a[1:] + " " + b, a + " " + b[1:], a[:70] + " " + b, a + " --security-key"} {
		if got, err := ReadJoinCodes([]string{typed}, invite.Broker); err == nil {
			t.Errorf("%q: %v", typed, got)
		}
	}
}

func FuzzReadLines(f *testing.F) {
	f.Add("pim-ssh init " + firstLine.Text() + "\n" + secondLine.Text())
	f.Fuzz(func(t *testing.T, typed string) {
		if lines, err := ReadJoinCodes([]string{typed, ""}, invite.Broker); err == nil && len(lines) == 0 {
			t.Error("neither a line nor an error")
		}
	})
}
