package yamlfile

import (
	"reflect"
	"unicode"
	"unicode/utf8"
)

// Decode parses a settings file. The argument "into" must point to a struct with yaml tags, which an empty file leaves
// unchanged. Unknown and duplicate keys give an error of type Errors. The argument "keys" lists the valid keys of all
// nesting levels, so that a key at the wrong level gets a hint about indentation.
//
// Unlike Parse, Decode accepts anchors, merge keys, tags, block text, tabs and any bytes in comments. Earlier releases
// accepted these, and a daemon must still start with the same file after an upgrade.
func Decode(name string, data []byte, keys []string, into any) error {
	r := &Reader{Name: name}
	if r.decodeText(data) && r.checkOneDocument() {
		r.decode(keys, into)
	}
	if len(r.problems) == 0 {
		r.checkValueEnds()
	}
	return r.Err()
}

func (r *Reader) decode(keys []string, into any) {
	if root := r.parse(); root != nil {
		filler{r, keys}.fill(reflect.ValueOf(into).Elem(), root, "the file")
	}
}

// checkValueEnds refuses an unquoted value that begins or ends with a no-break space or an invisible character. YAML
// makes that character part of the value, although the user sees only white space around it.
func (r *Reader) checkValueEnds() {
	for _, n := range r.scalars {
		if n.Kind != Text || n.Quoted {
			continue
		}
		first, _ := utf8.DecodeRuneInString(n.Text)
		last, _ := utf8.DecodeLastRuneInString(n.Text)
		if unicode.Is(unicode.Zs, first) || unicode.Is(unicode.Zs, last) {
			r.Report(n, oddSpaceAdvice)
		} else if unicode.Is(unicode.Cf, first) || unicode.Is(unicode.Cf, last) {
			r.Report(n, "this is "+invisibleAdvice)
		}
	}
}
