package yamlfile

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"
	"go.yaml.in/yaml/v4/plugin/loaderlimits"

	"pim-ssh/broker/lib/text"
)

// parse returns the root of the first document with content. It returns nil if there is none, or it has a problem.
func (r *Reader) parse() *Node {
	root, err := r.load(r.DocumentEnd())
	// The budget keeps a large file from being parsed many times.
	for budget := MaxSize; len(r.gaps) > 0 && len(r.problems) == 0; budget -= len(r.Source) {
		if budget < len(r.Source) {
			r.ReportAt(r.gaps[0].Place, "invalid YAML: a space is missing here")
			return nil
		}
		r.fillGaps()
		root, err = r.load(r.DocumentEnd())
	}

	if err != nil {
		r.reportSyntax(err)
	} else if root != nil && r.plain {
		r.checkPlain(root, nil)
	}
	if len(r.problems) > 0 {
		return nil
	}
	return root
}

// versionDirective matches the start of "%YAML 1.2". The parser refuses that version, so load turns it into a comment.
var versionDirective = text.LazyRegexp(`(?m)^%YAML `)

// load parses Source[:end]. The root is nil if that has no content.
func (r *Reader) load(end int) (*Node, *yaml.LoadError) {
	source := r.Source[:end]
	if r.plain {
		source = blankTabs(source)
	} else {
		source = versionDirective().ReplaceAllLiteralString(source, "#YAML ")
	}
	var documents []yaml.Node
	err := yaml.Load([]byte(strings.Map(hide, source)), &documents, yaml.WithAllDocuments(),
		yaml.WithPlugin(loaderlimits.New(loaderlimits.DepthFunc(checkDepth))))
	if located, is := errors.AsType[*yaml.LoadError](err); is {
		r.noteGapAt(located)
		return nil, located
	} else if err != nil {
		return nil, &yaml.LoadError{Message: err.Error()}
	}
	if len(documents) == 0 {
		return nil, nil
	}

	r.scalars = nil
	b := builder{Reader: r, cursor: r.newCursor(), anchors: map[*yaml.Node]anchored{}}
	root := b.node(documents[len(documents)-1].Content[0]) // any others are empty
	if b.values > maxValues && !r.plain {
		r.ReportAt(Start, "the values and aliases (*) in this file expand to more than %d values", maxValues)
	}
	if root.Start == root.End {
		return nil, nil
	}
	return root, nil
}

// privateUse is the start of a Unicode plane whose characters have no meaning of their own.
const privateUse = 0x100000

// hide replaces a character that the parser would refuse, skip or take for a line break, even in a comment, with one
// that it treats as text. Settings files may have such characters.
func hide(c rune) rune {
	if (invisible(c) && c <= unicode.ReplacementChar && c != '\t' && c != '\n') || c == 0xFFFE || c == 0xFFFF {
		return c + privateUse
	}
	return c
}

// unhide reverses hide.
func unhide(c rune) rune {
	if c >= privateUse && hide(c-privateUse) == c {
		return c - privateUse
	}
	return c
}

// placeOf converts a position of the library, which is zero if it is not known.
func placeOf(m yaml.Mark) Place { return Place{max(m.Line, 1), max(m.Column, 1)} }

// reportSyntax reports why the parser gave up, or an earlier mistake that caused it to.
func (r *Reader) reportSyntax(err *yaml.LoadError) {
	at := placeOf(err.Mark)
	begin := at // of the value that was being read
	isAtEnd := r.newCursor().moveTo(at) == len(r.Source)
	if err.ContextMark.Line > 0 && (err.Stage == yaml.ScannerStage || isAtEnd) {
		begin = placeOf(err.ContextMark)
	}
	rest := r.Source[r.newCursor().moveTo(begin):] + "\n"

	switch {
	case err.Message == nestedTooDeeply:
		r.ReportAt(at, nestedTooDeeply)
	case r.plain && rest[0] != '%' && refusedMarks[rest[0]] != "":
		r.ReportAt(begin, "%s", refusedMarks[rest[0]])
	case rest[0] == '*' && err.Stage != yaml.ParserStage:
		r.reportUnknownAlias(begin, rest[1:strings.IndexAny(rest, " \t\n,]}")])
	case r.plain && r.reportEarlierMistake(at):
	case r.reportMissingColon(err):
	case strings.IndexByte("@`%", rest[0]) >= 0:
		r.ReportAt(begin, "invalid YAML: '%c' is a reserved character: put text that begins with it in quotes", rest[0])
	default:
		if begin.Line < at.Line || isAtEnd { // the parser may have read far past the mistake
			at = begin
		}
		r.ReportAt(at, "invalid YAML: %s: check indentation, quotes, brackets and commas", describe(err))
	}
}

// describe returns the parser's message together with what it was reading.
func describe(err *yaml.LoadError) string {
	if err.Stage == yaml.ParserStage && err.ContextMark.Line > 0 && err.ContextMark.Line < err.Mark.Line {
		return fmt.Sprintf("%s %s that begins on line %d", err.Message, err.ContextMsg, err.ContextMark.Line)
	}
	return strings.TrimSpace(err.Message + " " + err.ContextMsg)
}

// reportEarlierMistake checks the text before a syntax error. After wrong indentation or an open quote, the parser takes
// the following lines for text, and fails only later.
func (r *Reader) reportEarlierMistake(before Place) bool {
	if root, err := r.load(r.newCursor().moveTo(before)); root != nil {
		r.checkPlain(root, nil)
	} else if err != nil {
		r.reportMissingColon(err)
	}
	return len(r.problems) > 0
}

// scanningKey is the context of the parser's error for a key that no colon and space follow.
const scanningKey = "while scanning a simple key"

func (r *Reader) reportMissingColon(err *yaml.LoadError) bool {
	if err.ContextMsg == scanningKey {
		r.ReportAt(placeOf(err.ContextMark), `invalid YAML: expected "key: value", with a colon and a space after the key`)
	}
	return err.ContextMsg == scanningKey
}

func (r *Reader) reportUnknownAlias(at Place, name string) {
	r.ReportAt(at, "unknown alias *%s: define &%[1]s above it, or put text that begins with * in quotes", Shorten(name))
}
