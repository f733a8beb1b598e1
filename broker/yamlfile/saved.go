package yamlfile

import "github.com/goccy/go-yaml"

// DecodeSaved is like Decode, but as lenient as releases up to 0.3.0 were. It ignores every document after the first,
// and keeps odd characters at the ends of a value. The limits still apply. Use it only as a fallback, and show the user
// the error that Decode returned.
func DecodeSaved(name string, data []byte, into any) error {
	r := &Reader{Name: name}
	if source, ok := r.decodeText(data); !ok || !r.tokenize(source) {
		return r.Err()
	}
	if root := r.parseTokens(); root != nil {
		r.checkTree(root)
		if r.Problems() > 0 {
			return r.Err()
		}
		if err := yaml.NodeToValue(root, into, yaml.Strict()); err != nil {
			r.reportLibraryError("", err)
		}
	}
	return r.Err()
}
