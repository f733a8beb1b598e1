package hostaddr

import "strings"

// Spellings returns the normalised form of a name or address, with and without its port.
func Spellings(address string) (whole, bare string) {
	whole = Normalize(address)
	return whole, WithoutPort(whole)
}

// WithoutPort returns the name part of "[name]:port". It returns any other string unchanged.
func WithoutPort(name string) string {
	if inner, bracketed := strings.CutPrefix(name, "["); bracketed {
		name, _, _ = strings.Cut(inner, "]")
	}
	return name
}
