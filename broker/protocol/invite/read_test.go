package invite_test

import (
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/invite"
)

func TestJoinCodeIsReadFromArgumentOrStdin(t *testing.T) {
	l := newJoinCode(t, invite.Host, "b1:7443")
	text := l.Text()
	for _, c := range [][2]string{{text, ""}, {"-", text + "\n"}, {"-", text[:70] + "\n" + text[70:]},
		{"-", "pim-hostd join " + text + " --enforce\n"}, {"-", "$ sudo pim-hostd join '" + text + "' --key-type ecdsa"},
		{"-", "```sh\n" + text + "\n```\n"}, {"“" + text + "”", ""}, {"`" + text + "`", ""}, {"$ pim-hostd join " + text, ""}} {
		if got, err := invite.Read(c[0], strings.NewReader(c[1])); err != nil || got != l {
			t.Errorf("%q: got %v, %v", c, got, err)
		}
	}
	for _, input := range []string{"", "--enforce", text[:len(text)-1], text + "\n" + text} {
		if _, err := invite.Read("-", strings.NewReader(input)); err == nil {
			t.Errorf("%q was accepted", input)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("pim-hostd join " + newJoinCode(f, invite.Host, "b1:7443").Text() + " --enforce")
	f.Fuzz(func(t *testing.T, input string) {
		l, err := invite.Read("-", strings.NewReader(input))
		unquoted := regexp.MustCompile("['\"`‘’“”]").ReplaceAllString(input, "")
		if err == nil && !strings.Contains(strings.Join(strings.Fields(unquoted), ""), l.Text()) {
			t.Errorf("%q gives %s", input, l.Text())
		}
	})
}
