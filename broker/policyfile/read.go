package policyfile

import (
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
)

// Lifetime is the default lifetime of a revision.
const Lifetime = 90 * statement.Day

// File is the content of a policy.yaml.
type File struct {
	Document     policy.Document   // sorted; Chain.Next fills in revision, previous and expires
	Lifetime     statement.Seconds // from signing to expiry
	Notes        Errors            // informational: how ambiguous values were interpreted
	Joined       Errors            // warnings where YAML read two intended values as one, such as two sudo commands
	UnclearHours Errors            // ranges such as 9:00-5:00, which may not be signed; see CheckHours

	Origins []statement.PolicyRef // unverified: the revisions that its comment names; see File.Origin

	HasLifetime   bool // the file has an "expires" key
	HasHostLabels bool // the file has a "host_labels" key, even if the list is empty; see File.Next
}

// Error is one problem in a file.
type Error = yamlfile.Error

// Errors lists the problems in a file, in the order of its lines.
type Errors = yamlfile.Errors

// Read is like Parse, but returns only the document.
func Read(name string, text []byte) (policy.Document, error) {
	file, err := Parse(name, text)
	return file.Document, err
}

// Parse reads a policy.yaml and validates it with the policy's own rules. Errors have the type Errors and begin with
// the file's name.
func Parse(name string, text []byte) (File, error) {
	file, _, err := parse(name, text)
	return file, err
}

func parse(name string, text []byte) (File, *node, error) {
	r := newReader(name)
	root := r.Parse(text)
	var file File
	if r.Problems() == 0 {
		file = r.policy(root)
	}
	if r.Problems() == 0 {
		r.checkRules(root, &file.Document)
	}
	if err := r.Err(); err != nil {
		return File{}, nil, err
	}

	file.Origins = readOrigins(text)
	file.Notes = r.notes
	file.UnclearHours = r.unclearHours
	file.Joined = r.JoinedValues()
	return file, root, nil
}

// ParseWarned is like Parse, but also returns warnings with their positions in the file. They come from File.Joined and
// package lint.
func ParseWarned(name string, text []byte, now statement.Time) (File, Errors, error) {
	file, root, err := parse(name, text)
	if err != nil {
		return File{}, nil, err
	}
	warnings := slices.Concat(file.Joined, file.UnclearHours)
	for _, warning := range lint.Warnings(&file.Document, now) {
		p := locate(root, warning.Path)
		warnings = append(warnings, Error{File: name, Line: p.Line, Column: p.Column, Msg: warning.Error()})
	}
	warnings.Sort()
	return file, warnings, nil
}

// reader reads the values of one policy or scenario file.
type reader struct {
	yamlfile.Reader
	notes, unclearHours Errors
}

func newReader(name string) *reader { return &reader{Name: name} }

// note tells the user how an ambiguous value was interpreted.
func (r *reader) note(n *node, format string, args ...any) {
	r.notes = append(r.notes, r.remark(n, format, args...))
}

func (r *reader) remark(n *node, format string, args ...any) Error {
	at := n.Place
	return Error{File: r.Name, Line: at.Line, Column: at.Column, Msg: fmt.Sprintf(format, args...)}
}

// checkRules applies the policy's own rules and reports each problem with its place.
func (r *reader) checkRules(root *node, doc *policy.Document) {
	var problems policy.Problems
	err := doc.CheckRules()
	if err != nil && !errors.As(err, &problems) {
		r.ReportAt(yamlfile.Start, "%v", err)
	}
	for _, problem := range problems {
		if !r.Full() { // suggestions are slow, so skip them once the error list is full
			r.ReportAt(locate(root, problem.Path), "%s%s", problem.Error(), suggest(doc, root, problem.Path))
		}
	}

	if size := doc.Size(); r.Problems() == 0 && size > statement.MaxPolicy {
		r.ReportAt(yamlfile.Start,
			"the policy is too large: %d users and %d roles take %d bytes, but the limit is %d, because every host "+
				"keeps the policy in memory",
			len(doc.People), len(doc.Roles), size, statement.MaxPolicy)
	}
}
