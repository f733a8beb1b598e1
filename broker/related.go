package broker

import "slices"

// Related returns the requests that a user sees as one: the original request and all its direct and indirect
// extensions. An extension comes after the request that it extends. The extends argument maps each extension to that
// request.
//
// There can be no cycles, because an extension contains the hash of the request that it extends.
func Related(stem Stem, extends map[Stem]Stem) []Stem {
	for extends[stem] != "" {
		stem = extends[stem]
	}
	return WithExtensions(stem, extends)
}

// WithExtensions returns a request and its direct and indirect extensions. Unlike Related, it leaves out earlier
// requests.
func WithExtensions(stem Stem, extends map[Stem]Stem) []Stem {
	extensions := map[Stem][]Stem{}
	for extension, base := range extends {
		extensions[base] = append(extensions[base], extension)
	}
	found := []Stem{stem}
	for i := 0; i < len(found); i++ {
		next := extensions[found[i]]
		slices.Sort(next)
		found = append(found, next...)
	}
	return found
}
