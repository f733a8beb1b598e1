package policyfile

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// A comment in policy.yaml names the revision that the file came from, its origin. A revision that is signed but not in
// effect may never take effect, so the comment then also names the file's earlier origin.

var (
	originComment = text.LazyRegexp(`(?m)^# pim-ssh: based on revision [^\r\n]*`)
	originRef     = text.LazyRegexp(`revision ([0-9]+) \(([0-9a-f]{64})\)`)
)

// SetOrigin returns the text of a policy.yaml with a comment that names the revision that it came from. The fallback,
// which may be zero, is the origin as long as that revision is not in effect.
func SetOrigin(source []byte, origin, fallback statement.PolicyRef) []byte {
	comment := fmt.Appendf(nil, "# pim-ssh: based on revision %d (%s)", origin.Revision, origin.Hash)
	if fallback.Revision != 0 {
		comment = fmt.Appendf(comment, ", or else on revision %d (%s)", fallback.Revision, fallback.Hash)
	}

	updated := text.Decode(source)
	if originComment().Match(updated) {
		updated = originComment().ReplaceAllLiteral(updated, comment)
	} else {
		updated = slices.Concat(comment, []byte("\n"), updated)
	}
	if bytes.Contains(source, []byte("\r")) {
		return bytes.ReplaceAll(updated, []byte("\n"), []byte("\r\n"))
	}
	return updated
}

// EqualExceptOrigin reports whether two texts differ at most in the revision that they name.
func EqualExceptOrigin(a, b []byte) bool {
	var none statement.PolicyRef
	return bytes.Equal(SetOrigin(a, none, none), SetOrigin(b, none, none))
}

// readOrigins returns the revisions that the comment names. It returns none if there are comments that disagree, as
// after pasting one file into another.
func readOrigins(source []byte) (origins []statement.PolicyRef) {
	comments := slices.CompactFunc(originComment().FindAll(text.Decode(source), -1), bytes.Equal)
	if len(comments) != 1 {
		return nil
	}
	for _, match := range originRef().FindAllStringSubmatch(string(comments[0]), 2) {
		number, _ := strconv.ParseUint(match[1], 10, 64) // no chain has a number that is too large
		hash, _ := statement.ParseHash(match[2])         // the pattern matches only valid hashes
		origins = append(origins, statement.PolicyRef{Revision: number, Hash: hash})
	}
	return origins
}

// Origin returns the revision of the chain that the file came from, or zero if it names none of them.
func (f File) Origin(chain policy.Chain) statement.PolicyRef {
	for _, origin := range f.Origins {
		if chain.Place(origin) == policy.Known {
			return origin
		}
	}
	return statement.PolicyRef{}
}
