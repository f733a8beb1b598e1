package play

import (
	"fmt"
	"slices"

	"filippo.io/age"

	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// otherKeys sums up the faults that only say that the reader brought the wrong key.
type otherKeys struct {
	faults     int
	pieces     uint64
	recipients []string
}

// add counts such a fault, and reports whether it is one. A piece that a recipient's key does not open is none: its
// host did not seal it as the policy says.
func (o *otherKeys) add(r verify.Remark, identities []age.Identity) bool {
	isRecipient := func(identity age.Identity) bool {
		key, is := identity.(*age.X25519Identity)
		return is && slices.Contains(r.Recipients, key.Recipient().String())
	}
	if len(r.Recipients) == 0 || slices.ContainsFunc(identities, isRecipient) {
		return false
	}
	o.faults++
	o.recipients = slices.Compact(slices.Sorted(slices.Values(append(o.recipients, r.Recipients...))))
	return true
}

// sentence says how many of all pieces stayed sealed, and for whom.
func (o *otherKeys) sentence(all uint64) string {
	opens := fmt.Sprintf("cannot decrypt %d", o.pieces)
	if o.pieces == all {
		opens = "cannot decrypt any"
	}
	return fmt.Sprintf("your keys %s of %s: the recipients at that time were %s", opens, cli.Count(int(all), "chunk"),
		summary.Some(o.recipients, ", "))
}
