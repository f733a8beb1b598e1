package policyfile

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/statement"
)

// Limits that are checked before the parser runs, because it is recursive.
const (
	maxFile    = statement.MaxPolicy
	maxNested  = 16     // brackets and braces inside each other
	maxIndent  = 100    // columns of a list item in block style
	maxMissing = 100    // places where a comma or a newline is missing
	maxTokens  = 80_000 // words and punctuation, about ten for each person: the parser's time grows with their square
)

// checkText refuses files that are too long, not UTF-8, or have invisible characters.
func (r *reader) checkText(text []byte) bool {
	if len(text) > maxFile {
		r.report(place{1, 1}, "the file is %d bytes, but the limit is %d", len(text), maxFile)
		return false
	}
	for number, line := range bytes.Split(text, []byte("\n")) {
		line = bytes.TrimSuffix(line, []byte("\r"))
		if !utf8.Valid(line) {
			r.report(place{number + 1, 1}, "invalid UTF-8: save the file as UTF-8")
			continue
		}
		if bytes.ContainsRune(line, '\r') {
			r.report(place{number + 1, 1}, "a CR without LF can hide text on a terminal: save the file with LF or "+
				"CRLF line endings")
			continue
		}
		if at := bytes.IndexFunc(line, invisible); at >= 0 {
			odd, _ := utf8.DecodeRune(line[at:])
			r.report(place{number + 1, utf8.RuneCount(line[:at]) + 1},
				"%U is a tab, a control character or an invisible character: use only spaces and visible text", odd)
		}
	}
	return len(r.problems) == 0
}

// invisible reports control and format characters, which can make text look different from its bytes.
func invisible(c rune) bool {
	return unicode.In(c, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}

// refusedTokens are YAML features that a policy may not use, with the alternative.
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

// checkTokens refuses everything but mappings, lists and one-line scalars before the file is parsed. So nothing is ever
// expanded.
func (r *reader) checkTokens(tokens token.Tokens) bool {
	if len(tokens) > maxTokens {
		r.report(place{1, 1}, "the file has %d YAML tokens, but the limit is %d", len(tokens), maxTokens)
		return false
	}
	nested, headers := 0, 0
	var found separators
	for i, t := range tokens {
		p := place{t.Position.Line, t.Position.Column}
		if found.add(t, nested) > maxMissing {
			r.report(p, "invalid YAML: commas or line breaks are missing")
			return false
		}
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			nested++
		case token.MappingEndType, token.SequenceEndType:
			nested--
		case token.DocumentHeaderType:
			headers++
			if headers > 1 || !onlyComments(tokens[:i]) {
				r.report(p, "a second YAML document (---) is not allowed: remove this line")
			}
		case token.DocumentEndType:
			r.report(p, "the document end marker (...) is not allowed: remove this line")
		case token.InvalidType:
			r.report(p, "invalid YAML: %s", t.Error)
		case token.SequenceEntryType:
			if t.Position.Column > maxIndent {
				r.report(p, "lists and mappings are nested too deeply")
				return false
			}
		case token.StringType, token.SingleQuoteType, token.DoubleQuoteType:
			if strings.Contains(strings.TrimSpace(t.Origin), "\n") && !afterBlock(tokens, i) {
				r.report(p, "text that spans several lines is not allowed: write it on one line")
			}
		}
		if why, is := refusedTokens[t.Type]; is && !beginsCertificates(tokens, i) {
			r.report(p, "%s", why)
		}
		if nested > maxNested {
			r.report(p, "lists and mappings are nested too deeply")
			return false
		}
	}
	return len(r.problems) == 0
}

// separators counts missing commas and newlines: a second key without anything between, or a bracket that opens right
// after another closes. This is not valid YAML, and the parser's time grows with the square of their number. The parser
// handles a few itself, because its message is better.
type separators struct {
	last    *token.Token
	key     *token.Token // the last colon, until a comma, a bracket, a dash or a new line follows
	missing int
}

func (w *separators) add(t *token.Token, nested int) (missing int) {
	opens := t.Type == token.MappingStartType || t.Type == token.SequenceStartType
	closed := w.last != nil && (w.last.Type == token.MappingEndType || w.last.Type == token.SequenceEndType)
	w.last = t
	switch {
	case opens && closed:
		w.missing++
	case opens, t.Type == token.CollectEntryType, t.Type == token.SequenceEntryType:
		w.key = nil
	case t.Type == token.MappingValueType:
		if w.key != nil && (nested > 0 || w.key.Position.Line == t.Position.Line) {
			w.missing++
		}
		w.key = t
	}
	return w.missing
}

// joinColons makes one word of corp:dba in {from: [corp:dba]}. YAML has no key there, because no space follows the colon,
// but the lexer sees one in every list inside braces.
func joinColons(tokens token.Tokens) token.Tokens {
	var joined token.Tokens
	var open []token.Type
	for i := 0; i < len(tokens); i++ {
		t := tokens[i]
		switch t.Type {
		case token.MappingStartType, token.SequenceStartType:
			open = append(open, t.Type)
		case token.MappingEndType, token.SequenceEndType:
			open = open[:max(len(open)-1, 0)]
		}
		if len(open) > 0 && open[len(open)-1] == token.SequenceStartType && isSplitWord(tokens[i:]) {
			t.Value, t.Origin = t.Value+":"+tokens[i+2].Value, t.Origin+":"+tokens[i+2].Origin
			i += 2
		}
		joined.Add(t)
	}
	return joined
}

// isSplitWord reports whether tokens begin with a word, a colon and a word, without quotes or spaces between them.
func isSplitWord(t token.Tokens) bool {
	return len(t) > 3 && t[0].Type == token.StringType && t[1].Type == token.MappingValueType &&
		t[2].Indicator == token.NotIndicator && t[2].Type != token.InvalidType &&
		strings.HasSuffix(t[0].Origin, t[0].Value) && strings.HasPrefix(t[2].Origin, t[2].Value)
}

func onlyComments(tokens token.Tokens) bool {
	for _, t := range tokens {
		if t.Type != token.CommentType {
			return false
		}
	}
	return true
}

// beginsCertificates reports whether a token is the | of "ca: |". Only reader.certificates takes what follows.
func beginsCertificates(tokens token.Tokens, i int) bool {
	return i >= 2 && tokens[i].Type == token.LiteralType && tokens[i-1].Type == token.MappingValueType &&
		tokens[i-2].Value == "ca"
}

// afterBlock reports whether the text follows | or >, which are refused separately.
func afterBlock(tokens token.Tokens, i int) bool {
	return i > 0 && (tokens[i-1].Type == token.LiteralType || tokens[i-1].Type == token.FoldedType)
}
