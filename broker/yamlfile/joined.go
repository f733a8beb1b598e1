package yamlfile

import (
	"fmt"
	"strings"

	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/text"
)

var (
	// secondCommand matches a path that follows a line break or a comma. Lists such as --dirs=/a,/b are left alone.
	secondCommand = text.LazyRegexp(`(\n[\s-]*|,\s+|,/\S*bin)/`)

	// mistypedSetting matches a later line such as key:value or key = value, but not a URL or the end of base64.
	mistypedSetting = text.LazyRegexp(`\n *[a-z_]+ *[:=][^/=\n].*`)
)

// JoinedValues warns about each value that was probably meant to be two separate values. These are not errors, because
// tools wrap long values in the same way.
func (r *Reader) JoinedValues() (warnings Errors) {
	for _, t := range r.Tokens {
		written := strings.TrimSpace(t.Origin)
		var message string
		if strings.HasPrefix(strings.TrimLeft(written, `"'`), "/") && secondCommand().MatchString(written) {
			message = "this is read as one command, but looks like two: make each command a separate item of the " +
				"list, and write it on one line"
		} else if setting := mistypedSetting().FindString(written); setting != "" {
			message = fmt.Sprintf("%q is read as part of this text: if it is a setting, correct its indentation and "+
				"write it as \"key: value\"", strings.TrimSpace(setting))
		} else {
			continue
		}

		at := placeOfToken(t)
		// The lexer reports a wrong position for a list item with a dash on a later line.
		if t.PreviousType() == token.SequenceEntryType {
			at = placeOfToken(t.Prev)
		}
		warnings = append(warnings, Error{r.Name, at.Line, at.Column, message})
	}
	return warnings
}

// JoinedValues is Reader.JoinedValues for a file that Decode has accepted.
func JoinedValues(name string, data []byte) Errors {
	r := &Reader{Name: name}
	r.tokenize(string(text.Decode(data)))
	return r.JoinedValues()
}
