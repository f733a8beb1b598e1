package statement_test

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"golang.org/x/text/unicode/bidi"

	"pim-ssh/broker/statement"
)

func oneCommand() statement.Request {
	r := request()
	r.Hosts = r.Hosts[:1]
	r.Command = statement.Command{Account: "root", Text: `journalctl -u "shop" | tail -50 >~/out\`}
	return r
}

func TestRequestForOneCommandMustNameOneAccountOnOneHost(t *testing.T) {
	const scope = "one named host, starts now, and extends no grant"
	text := func(s string) func(*statement.Request) { return func(r *statement.Request) { r.Command.Text = s } }
	input := func(s string) func(*statement.Request) { return func(r *statement.Request) { r.Command.Input = s } }
	for name, c := range map[string]struct {
		change func(*statement.Request)
		want   string // part of the error; "" if the request is valid
	}{
		"an ordinary command":          {func(*statement.Request) {}, ""},
		"the first and last character": {text(" ~"), ""},
		"1000 bytes":                   {text(strings.Repeat("x", 1000)), ""},
		"1001 bytes":                   {text(strings.Repeat("x", 1001)), "1001 bytes"},
		"no text":                      {text(""), "empty"},
		"only spaces":                  {text("  "), "empty"},
		"a control character first":    {text("\x1fid"), `byte 1, "\x1f", is not`},
		"a second line":                {text("id\nsh"), `byte 3, "\n", is not`},
		"DEL":                          {text("id\x7f"), "byte 3"},
		"a Cyrillic letter":            {text("\u0456d"), "byte 1, \"\u0456\", is not"},
		"input in several scripts":     {input("größe\t= 日本 отчёт 🙂\n"), ""},
		"16 KiB that JSON doubles":     {input(strings.Repeat(`"`, 16384)), ""},
		"one byte more":                {input(strings.Repeat("x", 16385)), "16385 bytes"},
		"Windows line endings":         {input("a\nb\r\n"), `line 2 has U+000D, a Windows line ending`},
		"a byte order mark":            {input("\ufeffa"), "byte order mark"},
		"Latin-1":                      {input("gr\xf6\xdfe"), "line 1 is not UTF-8"},
		"an escape sequence":           {input("\x1b[2K"), "control character"},
		"no account":                   {func(r *statement.Request) { r.Command.Account = "" }, "account"},
		"an invalid account":           {func(r *statement.Request) { r.Command.Account = "a b" }, "account"},
		"two hosts":                    {func(r *statement.Request) { r.Hosts = request().Hosts }, scope},
		"a later start":                {func(r *statement.Request) { r.At = day.Add(60) }, scope},
		"an extension":                 {func(r *statement.Request) { r.Extends = grantID }, scope},
		"labels": {func(r *statement.Request) {
			r.Hosts = nil
			r.Labels = map[string]string{"tier": "db"}
		}, scope},
		"an admin role": {func(r *statement.Request) {
			r.Hosts = nil
			r.Admin = statement.Operator
		}, scope},
	} {
		r := oneCommand()
		c.change(&r)
		if _, err := statement.Encode(r); (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// Older releases refuse a message with a field that they do not know.
func TestARequestForAShellHasNoCommandField(t *testing.T) {
	payload, err := statement.Encode(request())
	if err != nil || bytes.Contains(payload, []byte("command")) || request().IsCommand() {
		t.Errorf("got %s, %v", payload, err)
	}
}

func FuzzCheckCommandText(f *testing.F) {
	for _, seed := range []string{oneCommand().Command.Text, "", " ", "id\r", "\xff", "\u202e", strings.Repeat("x", 1001)} {
		f.Add(seed)
	}
	readable := regexp.MustCompile(`^ *[!-~][ -~]*$`)
	f.Fuzz(func(t *testing.T, text string) {
		if err := statement.CheckCommandText(text); (err == nil) != (readable.MatchString(text) && len(text) <= 1000) {
			t.Errorf("%q: got %v", text, err)
		}
	})
}

func TestInputHasNoCharacterThatUnicodeHidesOrWritesRightToLeft(t *testing.T) {
	for r := range unicode.MaxRune + 1 {
		isHidden := unicode.In(r, unicode.Cc, unicode.Cf, unicode.Co, unicode.Z, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector)
		class, _ := bidi.LookupRune(r)
		isReversed := unicode.IsPrint(r) && slices.Contains([]bidi.Class{bidi.R, bidi.AL, bidi.AN}, class.Class())
		if (isHidden || isReversed) && !strings.ContainsRune(" \t\n", r) && statement.CheckCommandInput(string(r)) == nil {
			t.Errorf("%U is accepted", r)
		}
	}
}

func FuzzCheckCommandInput(f *testing.F) {
	for _, seed := range []string{"größe\t1\n", "", "a\r\n", "\xff", "\u202e", "\x00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		r := oneCommand()
		r.Command.Input = input
		if _, err := statement.Encode(r); (err == nil) != (statement.CheckCommandInput(input) == nil) || (err == nil && strings.Contains(input, "\x00")) {
			t.Errorf("%q: got %v", input, err)
		}
	})
}

func TestOnlyTheEndOfASessionHasAnExitStatus(t *testing.T) {
	for _, status := range []int{statement.NotStarted, 0, 1, 255} {
		r := statement.Report{What: statement.SessionClosed, Extra: statement.ExitExtra(status)}
		if got, isKnown := r.ExitStatus(); got != status || !isKnown {
			t.Errorf("%s: got %d, %t", r.Extra, got, isKnown)
		}
		r.What = statement.SessionOpened
		if _, isKnown := r.ExitStatus(); isKnown {
			t.Errorf("the start of a session has the status %d", status)
		}
	}
}

// unknownExits are malformed exit records, which must not be shown as success.
var unknownExits = []string{"", "{}", "null", `{"exit":null}`, `{"exit":"0"}`, `{"exit":0.5}`, `{"Exit":0}`,
	`{"exit":0,"exit":1}`, `{"exit":0`, `{"exit":99999999999999999999}`}

func TestAnUnreadableExitStatusIsUnknown(t *testing.T) {
	for _, extra := range unknownExits {
		r := statement.Report{What: statement.SessionClosed, Extra: statement.Extra(extra)}
		if got, isKnown := r.ExitStatus(); isKnown {
			t.Errorf("%s: got %d", extra, got)
		}
	}
}

// FuzzExitStatus checks that a status that was read can be written and read again.
func FuzzExitStatus(f *testing.F) {
	for _, seed := range append([]string{`{"exit":0}`, `{"exit":-1}`, `{"later":true,"exit":255}`}, unknownExits...) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, extra string) {
		r := statement.Report{What: statement.SessionClosed, Extra: statement.Extra(extra)}
		status, isKnown := r.ExitStatus()
		r.Extra = statement.ExitExtra(status)
		if again, _ := r.ExitStatus(); again != status || (!isKnown && status != 0) {
			t.Errorf("%q: got %d, %t, and then %d", extra, status, isKnown, again)
		}
	})
}
