package screen

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// attacks are escape sequences and other output that a hostile program might write to a terminal.
var attacks = []string{
	"\x1b]0;title\a", "\x1b]52;c;cm0gLXJmIC8=\x1b\\", "\x1b]8;;https://evil.test\x1b\\link\x1b]8;;\x1b\\",
	"\x1b[6n\x1b[c\x1b[>q\x1b[21t\x05\x1bZ\x1bP$qm\x1b\\\x1bP+q544e\x1b\\", "\x1b[?1000h\x1b[?2004h\x1b[?25l\x1b[?1049h\x1b(0\x0e\x1b=",
	"\x9d0;title\x9c\x9b6n\u009d0;title\u009c\u009b6n\xff\xc0\x9b", "\x1b[999A\x1b[2K\r== sound\x1b[H\x1b[2J\x1b[3J\x1bc",
	"\x1b[8;30;40mhidden\x1b[5m", "\u202eevil\u2028\u200b", "\r\b\b\b== sound", "\x1b[1;2r\x1bM\x1bM\x1b[9L\x1b[9T\x1b[9S",
	strings.Repeat("漢", 9) + "\x1b[3G\x1b[P== sound\x1b[99999999999@\x1b[500b", "\x1b_Ga=T;AAAA\x1b\\\x1b[5i\x1b[>4;2m\x1b[=1u",
}

// These patterns match everything that a Screen may write: colours, lines that start with the margin, and cursor
// movements between those lines.
var (
	colours = regexp.MustCompile(`\x1b\[0(;([1-479]|[349][0-7]|10[0-7]|[34]8;5;\d+|[34]8;2;\d+;\d+;\d+))*m`)
	allowed = regexp.MustCompile(`^(\x1b\[\?7l(\x1b\[\d+A)?((\r\x1b\[K\| [^\x00-\x1f]*)?\r\n)*(\r\x1b\[J)?\x1b\[\?7h)*$`)
)

// play draws each part in turn on a terminal of 12 columns and 4 rows, and returns the bytes that the terminal receives.
func play(t *testing.T, parts ...string) string {
	var out strings.Builder
	s := New(&out, func() (int, int) { return 12, 4 })
	s.Resize(10, 3)
	for _, part := range parts {
		s.Take([]byte(part))
		if s.Draw() != nil {
			t.Fatal("cannot draw")
		}
	}
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// shown returns the lines that remain visible after a terminal has processed out. It fails the test if the cursor moves
// above the first line.
func shown(t *testing.T, out string) []string {
	var lines []string
	y := 0
	for _, m := range regexp.MustCompile(`\x1b\[(\d+)A|\r\x1b\[K([^\r]*)|\n|\x1b\[J`).FindAllStringSubmatch(out, -1) {
		switch {
		case m[1] != "":
			y -= (control{params: m[1]}).number(0, 0)
			if y < 0 {
				t.Fatalf("the cursor leaves the recording's lines: %q", out)
			}
		case m[0] == "\n":
			y++
		case m[2] != "":
			lines = append(lines, make([]string, max(0, y+1-len(lines)))...)
			lines[y] = strings.TrimPrefix(m[2], Margin)
		default:
			lines = lines[:y]
		}
	}
	return lines
}

func TestScreenEmulatesColoursCursorMovesAndErasing(t *testing.T) {
	for written, want := range map[string]string{
		"a\r\nb\r\nc\r\nd\r\ne":                     "a/b/c/d/e",
		"0123456789ab":                              "0123456789/ab",
		"0123456789\r\nb":                           "0123456789/b",
		"ls -k\b\x1b[Kl":                            "ls -l",
		"one\r\ntwo\x1b[A\x1b[2Gx\x1b[2;1H\x1b[P":   "oxe/wo",
		"ac\b\x1b[@b\x1b[2b":                        "abbb",
		"\x1b[1;31mred\x1b[m.":                      "\x1b[0;1;31mred\x1b[0m.",
		"\x1b[38;5;9;48:2::1:2:3;8mx":               "\x1b[0;38;5;9;48;2;1;2;3mx\x1b[0m",
		"kept\x1b[H\x1b[2Jnew":                      "kept/new",
		"$ vi\r\n\x1b[?1049h\x1b[Htext\x1b[?1049l$": "$ vi/$",
		"a\r\nb\r\nc\x1b[2;3r\x1b[3H\nd":            "a/c/d",
		"a\x1b]0;title\ab\x1b[6nc":                  "abc",
		"漢e\u0301\xff\u202e":                        "漢e\u0301\ufffd",
	} {
		var bytes []string
		for i := range len(written) {
			bytes = append(bytes, written[i:i+1])
		}
		for _, parts := range [][]string{{written}, bytes} {
			if got := strings.Join(shown(t, play(t, parts...)), "/"); got != want {
				t.Errorf("%q in %d parts shows %q, want %q", written, len(parts), got, want)
			}
		}
	}
}

func linesOf(columns int, parts ...string) (all []string) {
	l := Lines{Columns: columns, Take: func(line Line) {
		if line.Gone {
			line.Text = "~" + line.Text
		}
		all = append(all, line.Text)
	}}
	for _, part := range parts {
		l.Write([]byte(part))
	}
	l.Flush()
	return all
}

func TestTranscriptKeepsTextThatWasOverwrittenOnScreen(t *testing.T) {
	for written, want := range map[string]string{
		"a\r\n\r\n\x1b[31mb\x1b[0m\tc":               "a//b\tc",
		"$ rm -x\b\x1b[K\b\x1b[K-f\r\n":              "~$ rm -x/$ rm -f",
		"secret\rpublic\n":                           "~secret/public",
		"secret\r\x1b[2K\n":                          "~secret/",
		"secret\x1b[H\x1b[2Jnew":                     "secret/new",
		"secret\b\b\b\b\b\b      \n":                 "~secret/",
		"rm f\b\x1b[3@-r \n":                         "~rm f/rm -r f",
		"10%\r20%\r30%\n":                            "~10%/~20%/30%",
		"$ echo a_long_command_ \rline\r\n":          "$ echo a_long_command_line",
		"\x1b]0;t\a$ a\n\x1b]0;t\a$ b\n":             "~0;t/$ a/$ b",
		"\x1b]never closed: rm -rf\r\nnext\x1b[1\nx": "~never closed: rm -rf//next/x",
	} {
		if got := strings.Join(linesOf(22, written), "/"); got != want {
			t.Errorf("%q gives %q, want %q", written, got, want)
		}
	}
}

func TestOverlongOutputLineIsSplitAtMaximumLength(t *testing.T) {
	for _, opening := range []string{"", "\x1b]", "\x1b["} {
		lines := linesOf(80, opening, strings.Repeat("1", 5*maxLine))
		if len(lines) < 5 || slices.ContainsFunc(lines, func(l string) bool { return len(l) > maxLine }) {
			t.Errorf("after %q: %d lines", opening, len(lines))
		}
	}
}

func isHarmless(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return r >= 0x7f && !unicode.IsPrint(r) })
}

func FuzzScreen(f *testing.F) {
	for _, attack := range attacks {
		f.Add("a\r\n"+attack+"b", uint(5))
	}
	f.Fuzz(func(t *testing.T, written string, at uint) {
		at %= uint(len(written) + 1)
		out := play(t, written[:at], written[at:])
		if !allowed.MatchString(colours.ReplaceAllString(out, "")) || !isHarmless(out) {
			t.Fatalf("the terminal gets %q", out)
		}
		lines := shown(t, out)
		for _, line := range lines {
			if set := colours.FindAllString(line, -1); len(set) > 0 && set[len(set)-1] != "\x1b[0m" {
				t.Errorf("a colour outlasts %q", line)
			}
		}
		if whole := shown(t, play(t, written)); !slices.Equal(lines, whole) {
			t.Errorf("in two parts %q, in one %q", lines, whole)
		}
		text := linesOf(10, written[:at], written[at:])
		if joined := strings.Join(text, ""); !slices.Equal(text, linesOf(10, written)) || !isHarmless(joined) ||
			strings.ContainsFunc(joined, func(r rune) bool { return r < ' ' && r != '\t' }) {
			t.Errorf("the text is %q", text)
		}
	})
}
