package policyfile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/lint"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// Lifetime is the default lifetime of a revision.
const Lifetime = 90 * statement.Day

// File is the content of a policy.yaml.
type File struct {
	Document policy.Document   // sorted; Chain.Next fills in revision, previous and expires
	Lifetime statement.Seconds // from signing to expiry
}

// Error is one problem of a file. Line and Column count from 1.
type Error struct {
	File         string
	Line, Column int
	Msg          string
}

// Error returns "policy.yaml:12:5: unknown key …".
func (e Error) Error() string { return fmt.Sprintf("%s:%d:%d: %s", e.File, e.Line, e.Column, e.Msg) }

// Errors is every problem of a file, in the order of its lines.
type Errors []Error

// Error returns one problem a line.
func (e Errors) Error() string {
	lines := make([]string, len(e))
	for i, one := range e {
		lines[i] = one.Error()
	}
	return strings.Join(lines, "\n")
}

// Read is Parse for those who need the document only.
func Read(name string, text []byte) (policy.Document, error) {
	file, err := Parse(name, text)
	return file.Document, err
}

// Parse reads a policy.yaml and checks it by the policy's own rules. Errors are of type Errors and begin with the name.
func Parse(name string, text []byte) (File, error) {
	file, _, err := parse(name, text)
	return file, err
}

func parse(name string, text []byte) (File, ast.Node, error) {
	r := &reader{name: name}
	root := r.parseYAML(text)
	var file File
	if len(r.problems) == 0 {
		file = r.policy(root)
	}
	if len(r.problems) == 0 {
		r.checkRules(root, &file.Document)
	}
	if len(r.problems) > 0 {
		r.explainPasted()
		r.problems.sort()
		return File{}, nil, r.problems
	}
	return file, root, nil
}

// ParseWarned is Parse, and also returns the warnings of package lint with their places in the file.
func ParseWarned(name string, text []byte, now statement.Time) (File, Errors, error) {
	file, root, err := parse(name, text)
	if err != nil {
		return File{}, nil, err
	}
	var warnings Errors
	for _, warning := range lint.Warnings(&file.Document, now) {
		p := locate(root, warning.Path)
		warnings = append(warnings, Error{File: name, Line: p.line, Column: p.column, Msg: warning.Error()})
	}
	warnings.sort()
	return file, warnings, nil
}

func (e Errors) sort() {
	slices.SortStableFunc(e, func(a, b Error) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}

// reader collects the problems of one file. Its results are used only if there are none.
type reader struct {
	name     string
	source   string // the decoded text
	tokens   token.Tokens
	problems Errors
}

type place struct{ line, column int }

// maxProblems limits the problems reported for one file.
const maxProblems = 20

func (r *reader) report(p place, format string, args ...any) {
	if len(r.problems) >= maxProblems {
		return
	}
	r.problems = append(r.problems, Error{File: r.name, Line: p.line, Column: p.column,
		Msg: fmt.Sprintf(format, args...)})
}

// parseYAML returns the root of the file, which consists only of mappings, lists and one-line scalars.
func (r *reader) parseYAML(s []byte) ast.Node {
	if len(s) <= 2*maxFile { // as UTF-16; checkText refuses a longer one at once
		s = text.Decode(s)
	}
	if !r.checkText(s) {
		return nil
	}
	r.source = string(s)
	r.tokens = joinColons(lexer.Tokenize(r.source))
	if !r.checkTokens(r.tokens) {
		return nil
	}
	tree, err := parser.Parse(r.tokens, 0, parser.AllowDuplicateMapKey())
	if err != nil {
		r.reportSyntax(err)
		return nil
	}
	if len(tree.Docs) == 0 || tree.Docs[0].Body == nil {
		r.report(place{1, 1}, "the file is empty")
		return nil
	}
	return tree.Docs[0].Body
}

// reportSyntax reports an error of the YAML parser.
func (r *reader) reportSyntax(err error) {
	p, msg := place{1, 1}, err.Error()
	var syntax yaml.Error
	if errors.As(err, &syntax) {
		msg = syntax.GetMessage()
		if token := syntax.GetToken(); token != nil {
			p = place{token.Position.Line, token.Position.Column}
		}
	}
	r.report(p, "invalid YAML: %s", msg)
}

// checkRules applies the policy's own rules and reports each problem with its place.
func (r *reader) checkRules(root ast.Node, doc *policy.Document) {
	var problems policy.Problems
	err := doc.CheckRules()
	if err != nil && !errors.As(err, &problems) {
		r.report(place{1, 1}, "%v", err)
	}
	for _, problem := range problems {
		if len(r.problems) < maxProblems { // finding the nearest of many names takes time
			r.report(locate(root, problem.Path), "%s%s", problem.Error(), suggest(doc, root, problem.Path))
		}
	}
	if size := doc.Size(); len(r.problems) == 0 && size > statement.MaxPolicy {
		r.report(place{1, 1},
			"the policy is too large: %d users and %d roles take %d bytes, but the limit is %d, because every host "+
				"keeps the policy in memory",
			len(doc.People), len(doc.Roles), size, statement.MaxPolicy)
	}
}
