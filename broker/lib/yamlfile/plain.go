package yamlfile

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"pim-ssh/broker/lib/text"
)

// checkCharacters refuses text that is not UTF-8 or has invisible characters.
func (r *Reader) checkCharacters() bool {
	for i, line := range strings.Split(blankTabs(r.Source), "\n") {
		line = strings.TrimSuffix(line, "\r")
		switch at := strings.IndexFunc(line, invisible); {
		case !utf8.ValidString(line):
			r.ReportAt(Place{i + 1, 1}, "invalid UTF-8: save the file as UTF-8")
		case strings.Contains(line, "\r"):
			r.ReportAt(Place{i + 1, 1}, "a CR without LF can hide text on a terminal: save the file with LF or CRLF line endings")
		case at >= 0:
			odd, _ := utf8.DecodeRuneInString(line[at:])
			r.ReportAt(Place{i + 1, utf8.RuneCountInString(line[:at]) + 1}, "%U is %s", odd, invisibleAdvice)
		}
	}
	if len(r.problems) > 0 {
		r.Source = "" // these problems name their cause, so Err must not look for one
	}
	return len(r.problems) == 0
}

const invisibleAdvice = "a tab, a control character or an invisible character: use only spaces and visible text"

// invisible reports control and format characters, which can make text look different from its bytes.
func invisible(c rune) bool {
	return (c < ' ' || c > '~') && unicode.In(c, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}

// refusedMarks has the error message for each YAML feature that Parse refuses, by the character that introduces it.
var refusedMarks = map[byte]string{
	'&': "anchors (&) are not allowed: write the value out",
	'*': "aliases (*) are not allowed: write the value out",
	'!': "tags (!) are not allowed: remove the tag",
	'%': "directives (%) are not allowed",
	'|': "block text (|) is not allowed: write it on one line",
	'>': "folded text (>) is not allowed: write it on one line",
}

// checkPlain refuses everything in and below a node but mappings, lists and scalars. The parent is nil for the root.
func (r *Reader) checkPlain(n, parent *Node) {
	written := r.Source[n.Start:n.End]
	// This does not check that the ca setting is allowed at this place in the file.
	isCertificates := parent.Is(KeyValue) && parent.Key.Text == "ca" && strings.HasPrefix(written, "|")
	switch {
	case n.Kind == KeyValue:
		if r.Source[n.Start:n.Key.End] == "<<" {
			r.Report(n, "merge keys (<<) are not allowed: write the keys out")
		} else if n.Start < n.Key.Start {
			r.Report(n, "complex keys (?) are not allowed")
		}
		r.checkPlain(n.Key, nil)
		r.checkPlain(n.Value, n)
	case written == "", isCertificates, n.Kind == Mapping && len(n.Items) > 0 && n.Items[0].Start == n.Start:
	case refusedMarks[written[0]] != "":
		r.Report(n, "%s", refusedMarks[written[0]])
	case n.Kind == Text && r.swallowsLine(n, parent):
		r.Report(n, "text that spans several lines is ambiguous here: check indentation, quotes and commas, "+
			"or write it on one line")
	}
	for _, item := range n.Items {
		r.checkPlain(item, n)
	}
}

var (
	// commentOrEnd matches a comment with the white space before it, or white space at the end of a line.
	commentOrEnd = text.LazyRegexp(`(?m)(^|[ \t]+)(#.*)?$`)

	// ownLine matches a continuation line of a value that looks like a list item, a comment, a setting or a public key.
	ownLine = text.LazyRegexp(`\n *(-\s|# |(\S+|["'].*["']) *:[\s\p{Zs}]|\S+ AAAA)`)
)

// blankTabs replaces harmless tabs with spaces: those in or before comments, and those at the ends of lines.
func blankTabs(source string) string {
	if !strings.Contains(source, "\t") { // the pattern is slow on a large file
		return source
	}
	return commentOrEnd().ReplaceAllStringFunc(source, strings.NewReplacer("\t", " ").Replace)
}

// swallowsLine reports whether a multi-line value includes a line that a reviewer would take for a separate setting,
// list item or comment. Wrong indentation, or a missing quote or comma, causes that. Ordinary wrapped text, such as
// PyYAML writes, is allowed.
func (r *Reader) swallowsLine(n, parent *Node) bool {
	written := r.Source[n.Start:n.End]
	if !strings.Contains(written, "\n") {
		return false
	}
	isKey := strings.HasPrefix(strings.TrimLeft(r.Source[n.End:], " "), ":")
	mayLackComma := !n.Quoted && (parent == nil || parent.InBrackets) && !strings.Contains(n.Text, " AAAA")
	return isKey || mayLackComma || ownLine().MatchString(blankTabs(written)+"\n")
}
