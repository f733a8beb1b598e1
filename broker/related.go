package broker

import "slices"

// Related returns the requests that a user sees as one: a first request, its extensions, and theirs. Each comes after
// the one that it extends. The argument extends maps each extension to the request that it extends.
//
// A stem is the hash of a request, which names the one that it extends, so there are no cycles.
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
