package yamlfile

import (
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"pim-ssh/broker/lib/text"
)

const oddSpaceAdvice = "this looks like a space, but it is a no-break or wide space: replace it with a plain space"

// pastedTexts lists text that users paste by mistake from mail, wikis and key files, with advice on how to fix each
// case.
var pastedTexts = []struct {
	pattern func() *regexp.Regexp
	advice  string
}{
	{text.LazyRegexp(`BEGIN [A-Z ]*PRIVATE KEY`),
		"this is a private key: remove it, and put the line that `ssh-keygen -y -f FILE` prints here"},
	{text.LazyRegexp(`PuTTY-User-Key-File`),
		"this is a PuTTY private key: remove it, and put the line that `puttygen -L FILE` prints here"},
	{text.LazyRegexp(`BEGIN SSH2 PUBLIC KEY`),
		"this key is in SSH2 format: put the line that `ssh-keygen -i -f FILE` prints here"},
	{text.LazyRegexp(`BEGIN PUBLIC KEY`),
		"this key is in PEM format: put the line that `ssh-keygen -i -m PKCS8 -f FILE` prints here"},
	{text.LazyRegexp("^ *```"), "this is a Markdown code fence: remove this line"},
	{text.LazyRegexp(`[^\P{Zs} ]`), oddSpaceAdvice},
	{text.LazyRegexp(`[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]`), "this is " + invisibleAdvice},
	{text.LazyRegexp(`[“”„‘]`), `YAML does not read this typographic quote as a quote: type "`},
}

// pastedCauses looks for pasted text, such as a typographic quote, that probably caused the reported problems. The
// parser's own errors describe only the symptom.
//
// Only lines near a problem are searched. Elsewhere the same text can be valid, for example in the comment of an SSH
// key.
func (r *Reader) pastedCauses() Errors {
	var causes Errors
	next := math.MaxInt // the number of the next line that is neither blank nor a comment
	for i, line := range slices.Backward(strings.Split(blankTabs(r.Source), "\n")) {
		line, _, _ = strings.Cut(line, "#")
		if strings.Trim(line, " \t") == "" {
			continue
		}
		// Count problems on the neighbouring lines too, because the parser may report a problem one line before or
		// after its cause.
		isNear := slices.ContainsFunc(r.problems, func(e Error) bool { return e.Line >= i && e.Line <= next })
		next = i + 1
		if !isNear {
			continue
		}

		for _, pasted := range pastedTexts {
			if at := pasted.pattern().FindStringIndex(line); at != nil {
				cause := Error{r.Name, i + 1, utf8.RuneCountInString(line[:at[0]]) + 1, pasted.advice}
				if !slices.ContainsFunc(r.problems, func(e Error) bool { return e.Line == cause.Line && e.Msg == cause.Msg }) {
					causes = append(causes, cause)
				}
				break
			}
		}
	}
	return causes
}
