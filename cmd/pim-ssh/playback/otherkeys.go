package playback

import (
	"fmt"
	"slices"

	"filippo.io/age"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/lib/lists"
)

// otherKeys summarises the faults that mean only that the user supplied the wrong decryption key.
type otherKeys struct {
	faults     int
	pieces     uint64
	recipients []string
}

// add reports whether the problem r only means that the user gave the wrong decryption key, and counts it if so.
//
// If the user gave one of the right keys and decryption still failed, add returns false. That is a real fault, because
// it means that the host did not encrypt the chunk as the policy requires.
func (o *otherKeys) add(r accesscheck.Remark, identities []age.Identity) bool {
	isRecipient := func(identity age.Identity) bool { return slices.Contains(r.Recipients, agekey.PublicKey(identity)) }
	if len(r.Recipients) == 0 || slices.ContainsFunc(identities, isRecipient) {
		return false
	}
	o.faults++
	o.recipients = lists.SortedSet(append(o.recipients, r.Recipients...))
	return true
}

// sentence says whether some or all chunks could not be decrypted, and which keys they were encrypted to.
func (o *otherKeys) sentence(all uint64) string {
	some := "some"
	if o.pieces == all {
		some = "any"
	}
	return fmt.Sprintf("your keys cannot decrypt %s of what was recorded: the recipients at that time were %s", some,
		agekey.Short(o.recipients...))
}
