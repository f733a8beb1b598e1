package yamlfile

import (
	"errors"
	"fmt"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/lib/text"
)

// Reader parses one file and collects its problems. Its results are valid only if it has found no problems.
type Reader struct {
	Name   string       // file name, for error messages
	Source string       // the text in UTF-8 with LF; set by Parse
	Tokens token.Tokens // the tokens of Source; set by Parse

	problems Errors
}

// maxProblems limits the problems reported for one file.
const maxProblems = 20

// Report records a problem with a value.
func (r *Reader) Report(n ast.Node, format string, args ...any) {
	r.ReportAt(PlaceOf(n), format, args...)
}

// ReportAt records a problem at a place.
func (r *Reader) ReportAt(p Place, format string, args ...any) {
	if !r.Full() {
		r.problems = append(r.problems, Error{r.Name, p.Line, p.Column, fmt.Sprintf(format, args...)})
	}
}

// Problems returns the number of problems recorded so far.
func (r *Reader) Problems() int { return len(r.problems) }

// Full reports whether further problems would be dropped.
func (r *Reader) Full() bool { return len(r.problems) >= maxProblems }

// Err returns nil, or the problems and their probable causes as Errors, in the order of the file.
func (r *Reader) Err() error {
	if len(r.problems) == 0 {
		return nil
	}
	all := append(r.pastedCauses(), r.problems...)
	all.Sort()
	return all
}

// Parse returns the root of a file that consists only of mappings, lists and scalars, so that nothing in it is
// expanded or hidden. The only exception is block text after "ca: |". It returns nil after reporting a problem.
func (r *Reader) Parse(data []byte) ast.Node {
	source, ok := r.decodeText(data)
	source = blankTabs(source)
	if !ok || !r.checkCharacters(source) || !r.tokenize(source) || !r.checkPlain() {
		return nil
	}
	root := r.parseTokens()
	if root == nil && len(r.problems) == 0 {
		r.ReportAt(Start, "the file is empty")
	}
	return root
}

// decodeText converts a file to UTF-8 with LF, unless it is too large.
func (r *Reader) decodeText(data []byte) (source string, ok bool) {
	if len(data) <= MaxSize {
		return string(text.Decode(data)), true
	}
	r.ReportAt(Start, "the file is %d bytes, but the limit is %d", len(data), MaxSize)
	return "", false
}

// tokenize sets Source and Tokens, and reports whether they are within the limits.
func (r *Reader) tokenize(source string) bool {
	r.Source = source
	if !r.checkPunctuation() {
		return false
	}
	r.Tokens = joinColons(lexer.Tokenize(source))
	return r.checkLimits()
}

// parseTokens returns the root of the document, or nil if it is empty or invalid.
func (r *Reader) parseTokens() ast.Node {
	// Let the parser accept duplicate keys. Reader.Pairs reports them later, with a better message.
	tree, err := parser.Parse(r.Tokens, 0, parser.AllowDuplicateMapKey())
	if err != nil {
		r.reportLibraryError("invalid YAML: ", err)
		return nil
	}
	for _, doc := range tree.Docs {
		if doc.Body != nil && doc.Body.Type() != ast.DirectiveType {
			return doc.Body
		}
	}
	return nil
}

// reportLibraryError reports an error of the YAML library, without the excerpt of the file that it would print.
func (r *Reader) reportLibraryError(prefix string, err error) {
	if located, ok := errors.AsType[yaml.Error](err); !ok {
		r.ReportAt(Start, "%s%v", prefix, err)
	} else if t := located.GetToken(); t == nil || t.Position == nil {
		r.ReportAt(Start, "%s%s", prefix, located.GetMessage())
	} else {
		r.ReportAt(placeOfToken(t), "%s%s", prefix, located.GetMessage())
	}
}
