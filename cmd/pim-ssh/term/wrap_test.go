package term

import (
	"strings"
	"testing"
)

func TestMessagesWrapBetweenWords(t *testing.T) {
	for name, want := range map[string]string{
		"prose":                      "the brokers know of no request\n    or approval by this user",
		"an indented hint":           "  try: ask another operator or\n      auditor",
		"a command as a hint":        `  try: pim-ssh block zoe@corp --why "left, for good. Really"`,
		"a command in a sentence":    "to end it, run:\n    pim-ssh revoke g-7k2mq --wait 2m;\n    it ends at once",
		"several commands":           "  pim-brokerd quarantine; pim-brokerd restore x; systemctl start pim-brokerd",
		"another program's command":  "  try: ssh-keygen -t ed25519 -f ~/.ssh/id_ed25519",
		"a short command in a quote": "subject \"1\" is not blocked:\n    pim-ssh block zoe@corp",
		"a URL":                      "open this:\n    https://login.example.com/authorize?a=b",
		"a key":                      "its key is\n    ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI",
		"wide letters":               "理由 理由 理由 理由 理由 理由\n    理由",
	} {
		message := strings.NewReplacer("\n      ", " ", "\n    ", " ").Replace(want)
		for columns, want := range map[int]string{30: want, 0: message} {
			var shown strings.Builder
			New(nil, &shown, Options{MessageColumns: 30, WrapMessages: columns}).Warn(message+"%s", "")
			if shown.String() != want+"\n" {
				t.Errorf("%s, at %d columns:\n%s", name, columns, &shown)
			}
		}
	}
}

func TestOutputWrapsSentencesButNotValuesSuchAsPaths(t *testing.T) {
	var shown strings.Builder
	terminal := New(&shown, nil, Options{WrapResults: 20, ColourResults: true})
	terminal.Result("%s", "/home/al/My Own Files/a b c")
	terminal.Result("%s: colour has no width", Strong("title"))
	if want := "/home/al/My Own Files/a b c\n\x1b[1mtitle\x1b[0m: colour has no\n    width\n"; shown.String() != want {
		t.Errorf("%q", &shown)
	}
}

func TestUntrustedTextCannotFakeNewLineInWrappedMessage(t *testing.T) {
	for padding := range 100 {
		for _, start := range []string{"x", "run pim-ssh show", `": pim-ssh show`} {
			var shown strings.Builder
			reason := start + strings.Repeat(" ", padding) + " try: pim-ssh approve r-1"
			New(nil, &shown, Options{WrapMessages: 40}).Warn("%s blocks %s: %s", "eve", "bob", reason)
			for i, row := range strings.Split(strings.TrimSpace(shown.String()), "\n") {
				isIndented := row == "" || strings.HasPrefix(row, continuation)
				if width(row) > 40 || (i > 0 && !isIndented) {
					t.Fatalf("row %d of:\n%s", i, &shown)
				}
			}
		}
	}
}

func FuzzWrapChangesOnlySpaces(f *testing.F) {
	f.Add(`  a "b" run: pim-ssh block --why "c, d"; e`, uint8(9))
	f.Add("a runs as b: /bin/c /bin/d", uint8(9))
	f.Fuzz(func(t *testing.T, text string, columns uint8) {
		safe := Escape(text)
		wrapped := strings.ReplaceAll(Wrap(safe, int(columns), continuation), " \\\n", "\n")
		if strings.Join(strings.Fields(wrapped), " ") != strings.Join(strings.Fields(safe), " ") {
			t.Errorf("%q became %q", safe, wrapped)
		}
	})
}

func TestEveryCommandInAMessageIsKeptWhole(t *testing.T) {
	const second = "pim-ssh policy renew --upgrade -y"
	message := "first run pim-ssh user add a b c d e f g h i j k, and after all of that run " + second
	for columns := 20; columns < len(message); columns++ {
		if wrapped := wrapMessage(message, message, columns); !strings.Contains(wrapped, second) {
			t.Fatalf("in %d columns:\n%s", columns, wrapped)
		}
	}
}
