package yamlfile

// DecodeSaved is a lenient version of Decode, for files that releases up to 0.3.0 accepted. It ignores all YAML
// documents after the first, and allows invisible characters and no-break spaces at the ends of a value. The limits on
// size and nesting still apply.
//
// Call it only after Decode has failed, and still show Decode's error to the user.
func DecodeSaved(name string, data []byte, into any) error {
	r := &Reader{Name: name}
	if r.decodeText(data) {
		r.decode(nil, into)
	}
	return r.Err()
}
