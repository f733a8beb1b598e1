package system

import "testing"

// A hint made from any line keeps each of its sources, and needs no second hint.
func FuzzParseSwitch(f *testing.F) {
	f.Add("group:sss [NOTFOUND = return] files # systemd\n\npasswd: systemd[x]compat [\n: [a] b\nhosts:\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, line := range ParseSwitch(text) {
			fixed := line.WithSystemd()
			for _, source := range line.Sources {
				if fixed.Index(source.Name) < 0 {
					t.Errorf("%q lacks %s", fixed, source.Name)
				}
			}
			if fixed.Index("files") < 0 || fixed.Index("systemd") < fixed.Index("files") {
				t.Errorf("%q becomes %q", line, fixed)
			}
		}
	})
}

func TestNsswitchHintChangesLineOnlyAsFarAsNeeded(t *testing.T) {
	for text, want := range map[string]string{
		"no database\ngroup: files systemd sss":     "group: files systemd sss",
		"group: [x] sss [NOTFOUND=return] # files":  "group: sss [NOTFOUND=return] files systemd",
		"group: systemd sss files [SUCCESS=merge] ": "group: sss files [SUCCESS=merge] systemd",
	} {
		lines := ParseSwitch(text)
		if len(lines) != 1 || lines[0].WithSystemd().String() != want || lines[0].Index("[NOTFOUND=return]") >= 0 {
			t.Errorf("%q: %q, want %q", text, lines, want)
		}
	}
}
