package yamlfile

import "github.com/goccy/go-yaml"

// DecodeSaved is a lenient version of Decode, for files that releases up to 0.3.0 accepted. It ignores all YAML
// documents after the first, and allows invisible characters and no-break spaces at the ends of a value. The limits on
// size and nesting still apply.
//
// Call it only after Decode has failed, and still show Decode's error to the user.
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
