package yamlfile

import (
	"fmt"
	"strings"

	"pim-ssh/broker/lib/text"
)

var (
	// secondCommand matches what looks like the start of a second command within one value: an absolute path after a
	// line break or a comma. It does not match an argument such as --dirs=/a,/b.
	secondCommand = text.LazyRegexp(`(\n[\s-]*|,\s+|,/\S*bin)/`)

	// mistypedSetting matches a continuation line of a value that looks like a mistyped setting, such as key:value or
	// key = value. It does not match a URL or base64 padding.
	mistypedSetting = text.LazyRegexp(`\n *[a-z_]+ *[:=][^/=\n].*`)
)

// JoinedValues warns about text that YAML reads as one value, although the author probably meant two. These are only
// warnings, because a long value that a tool has wrapped can look the same.
func (r *Reader) JoinedValues() (warnings Errors) {
	for _, n := range r.scalars {
		written := r.Source[n.Start:n.End]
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

		at := n.Place
		if before := strings.TrimRight(r.Source[:n.Start], " "); strings.HasSuffix(before, "-") { // point to an item's dash
			at.Column -= n.Start - len(before) + 1
		}
		warnings = append(warnings, Error{r.Name, at.Line, at.Column, message})
	}
	return warnings
}

// JoinedValues is Reader.JoinedValues for a file that Decode has accepted.
func JoinedValues(name string, data []byte) Errors {
	r := &Reader{Name: name}
	if r.decodeText(data) {
		r.parse()
	}
	return r.JoinedValues()
}
