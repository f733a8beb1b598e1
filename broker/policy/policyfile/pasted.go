package policyfile

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// pastedTexts are what people paste from mail, wikis and key files, each with the way out.
var pastedTexts = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`BEGIN [A-Z ]*PRIVATE KEY`),
		"this is a private key: remove it, and put the line that `ssh-keygen -y -f FILE` prints here"},
	{regexp.MustCompile(`PuTTY-User-Key-File`),
		"this is a private key of PuTTY: remove it, and put the line that `puttygen -L FILE` prints here"},
	{regexp.MustCompile(`BEGIN SSH2 PUBLIC KEY`),
		"this key is in SSH2 format: put the line that `ssh-keygen -i -f FILE` prints here"},
	{regexp.MustCompile(`BEGIN PUBLIC KEY`),
		"this key is in PEM format: put the line that `ssh-keygen -i -m PKCS8 -f FILE` prints here"},
	{regexp.MustCompile(`[^\P{Zs} ]`), "this looks like a space but is a no-break or wide one: type a plain space"},
	{regexp.MustCompile(`[“”„‘]`), `YAML does not read this typographic quote as a quote: type "`},
}

// explainPasted names pasted text in a file that has problems, in place of the other problems of its line: the parser
// reports only what follows from it. A file without problems may have such text, for example in a key's comment.
func (r *reader) explainPasted() {
	for i, line := range strings.Split(r.source, "\n") {
		line, _, _ = strings.Cut(line, "#")
		inLine := func(e Error) bool { return e.Line == i+1 }
		// The parser may notice the problem one line earlier or later.
		isNear := func(e Error) bool { return e.Line >= i && e.Line <= i+2 }
		if !slices.ContainsFunc(r.problems, isNear) {
			continue
		}
		for _, pasted := range pastedTexts {
			if at := pasted.pattern.FindStringIndex(line); at != nil {
				r.problems = slices.DeleteFunc(r.problems, inLine)
				r.report(place{i + 1, utf8.RuneCountInString(line[:at[0]]) + 1}, "%s", pasted.advice)
				break
			}
		}
	}
}
