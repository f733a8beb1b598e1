package yamlfile

import (
	"errors"
	"strings"

	"go.yaml.in/yaml/v4"

	"pim-ssh/broker/lib/bounded"
)

// MaxSize is the size limit for a YAML file, in bytes. A signed policy can have up to 1 MiB, and its source file needs
// more than that for indentation and comments.
const MaxSize = bounded.MaxFile

// A policy of the maximum size stays within these limits.
const (
	maxMarks  = 800_000 // lines and punctuation marks
	maxValues = 400_000 // values in a settings file, once its aliases are expanded
	maxNested = 16      // nesting depth of brackets and braces
	maxDepth  = 32      // nesting depth of indented lists and mappings
)

const nestedTooDeeply = "lists and mappings are nested too deeply"

// checkPunctuation refuses a file with too many punctuation marks, before the parser can use too much memory on it. The
// number of marks bounds the number of values, because every value is next to one.
func (r *Reader) checkPunctuation() bool {
	marks := 0
	for _, mark := range strings.Split("[]{},:-?&*!#|>%\"'\n\r", "") {
		marks += strings.Count(r.Source, mark)
	}
	if marks > maxMarks {
		r.ReportAt(Start, "the file has %d lines and punctuation marks, but the limit is %d", marks, maxMarks)
	}
	return marks <= maxMarks
}

// checkDepth is called by the parser whenever the nesting gets deeper.
func checkDepth(depth int, in *yaml.DepthContext) error {
	if depth > maxDepth || (depth > maxNested && in.Kind == yaml.DepthKindFlow) {
		return errors.New(nestedTooDeeply)
	}
	return nil
}
