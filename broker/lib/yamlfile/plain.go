package yamlfile

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/lib/text"
)

// checkCharacters refuses text that is not UTF-8 or has invisible characters.
func (r *Reader) checkCharacters(source string) bool {
	for i, line := range strings.Split(source, "\n") {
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
	return len(r.problems) == 0
}

const invisibleAdvice = "a tab, a control character or an invisible character: use only spaces and visible text"

// invisible reports control and format characters, which can make text look different from its bytes.
func invisible(c rune) bool {
	return unicode.In(c, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}

// refusedTokens maps each YAML feature that Parse refuses to its error message.
var refusedTokens = map[token.Type]string{
	token.AnchorType:     "anchors (&) are not allowed: write the value out",
	token.AliasType:      "aliases (*) are not allowed: write the value out",
	token.TagType:        "tags (!) are not allowed: remove the tag",
	token.MergeKeyType:   "merge keys (<<) are not allowed: write the keys out",
	token.DirectiveType:  "directives (%) are not allowed",
	token.MappingKeyType: "complex keys (?) are not allowed",
	token.LiteralType:    "block text (|) is not allowed: write it on one line",
	token.FoldedType:     "folded text (>) is not allowed: write it on one line",
}

// checkPlain refuses everything but one document of mappings, lists and scalars.
func (r *Reader) checkPlain() bool {
	r.checkOneDocument()
	for i, t := range r.Tokens {
		at := placeOfToken(t)
		switch t.Type {
		case token.InvalidType:
			r.ReportAt(at, "invalid YAML: %s", t.Error)
		case token.StringType, token.SingleQuoteType, token.DoubleQuoteType:
			if swallowsLine(t) && !afterBlock(r.Tokens, i) {
				r.ReportAt(at, "text that spans several lines is ambiguous here: check indentation, quotes and commas, "+
					"or write it on one line")
			}
		}
		if why, is := refusedTokens[t.Type]; is && !beginsCertificates(r.Tokens, i) {
			r.ReportAt(at, "%s", why)
		}
		if r.Full() {
			break
		}
	}
	return len(r.problems) == 0
}

const (
	secondDocument = "a second YAML document (---) is not allowed: remove this line"
	endOfDocument  = "the document end marker (...) is not allowed: remove this line"
)

var (
	// commentOrEnd matches a comment with the white space before it, or white space at the end of a line.
	commentOrEnd = text.LazyRegexp(`(?m)(^|[ \t]+)(#.*)?$`)

	// ownLine matches a continuation line of a value that looks like a list item, a comment, a setting or a public key.
	ownLine = text.LazyRegexp(`\n *(-\s|# |(\S+|["'].*["']) *:[\s\p{Zs}]|\S+ AAAA)`)
)

// blankTabs replaces harmless tabs with spaces: those in or before comments, and those at the ends of lines.
func blankTabs(source string) string {
	return commentOrEnd().ReplaceAllStringFunc(source, strings.NewReplacer("\t", " ").Replace)
}

// swallowsLine reports whether a multi-line value includes a line that a reviewer would take for a separate setting,
// list item or comment. Wrong indentation, or a missing quote or comma, causes that. Ordinary wrapped text, such as
// PyYAML writes, is allowed.
func swallowsLine(t *token.Token) bool {
	written := strings.TrimSpace(t.Origin)
	if !strings.Contains(written, "\n") {
		return false
	}
	if t.NextType() == token.MappingValueType || ownLine().MatchString(written+"\n") {
		return true
	}
	inBrackets := t.PreviousType() != token.MappingValueType && t.PreviousType() != token.SequenceEntryType
	mayLackComma := inBrackets && !strings.Contains(t.Value, " AAAA")
	// Look for a comment inside the value. After a line that begins with a dash, the lexer wrongly treats comments as
	// part of the text.
	hasComment := strings.Contains(t.Value, " #")
	return t.Type == token.StringType && (mayLackComma || hasComment)
}

// beginsCertificates reports whether tokens[i] is the | of "ca: |", which starts a multi-line block of certificates. It
// does not check that the ca setting is allowed at this place in the file.
func beginsCertificates(tokens token.Tokens, i int) bool {
	return i >= 2 && tokens[i].Type == token.LiteralType && tokens[i-1].Type == token.MappingValueType &&
		tokens[i-2].Value == "ca"
}

// afterBlock reports whether tokens[i] is the text of a YAML block that starts with | or >. Such blocks are checked
// separately, and have their own error message.
func afterBlock(tokens token.Tokens, i int) bool {
	return i > 0 && (tokens[i-1].Type == token.LiteralType || tokens[i-1].Type == token.FoldedType)
}
