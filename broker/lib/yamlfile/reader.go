package yamlfile

import (
	"fmt"
	"strings"

	"pim-ssh/broker/lib/text"
)

// Reader parses one file and collects its problems. Its results are valid only if it has found no problems.
type Reader struct {
	Name   string // file name, for error messages
	Source string // the text in UTF-8 with LF; set by Parse

	plain    bool    // only mappings, lists and scalars are allowed
	scalars  []*Node // in the order of the file
	gaps     []gap   // in the order of the file
	problems Errors
}

// maxProblems limits the problems reported for one file.
const maxProblems = 20

// Report records a problem with a value.
func (r *Reader) Report(n *Node, format string, args ...any) {
	r.ReportAt(n.Place, format, args...)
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
func (r *Reader) Parse(data []byte) *Node {
	r.plain = true
	if !r.decodeText(data) || !r.checkCharacters() || !r.checkOneDocument() {
		return nil
	}
	root := r.parse()
	if root == nil && len(r.problems) == 0 {
		r.ReportAt(Start, "the file is empty")
	}
	return root
}

// decodeText sets Source, unless the file is too large.
func (r *Reader) decodeText(data []byte) bool {
	if len(data) > MaxSize {
		r.ReportAt(Start, "the file is %d bytes, but the limit is %d", len(data), MaxSize)
		return false
	}
	r.Source = string(text.Decode(data))
	if !r.plain { // In a settings file, a CR alone ends a line, and any byte is allowed.
		r.Source = string([]rune(strings.ReplaceAll(r.Source, "\r", "\n")))
	}
	return r.checkPunctuation()
}
