package statement

import (
	"errors"
	"strings"
)

// Block tells brokers and hosts to refuse some of a user's keys, because they may be compromised. If Lift is set, it
// unblocks them.
type Block struct {
	Head `json:",embed"`
	Of   Person `json:"of"`
	Keys []Key  `json:"keys"` // the keys to block or unblock; sorted and unique
	Lift bool   `json:"lift,omitzero"`
	Why  string `json:"why"` // 1–1000 bytes of UTF-8
}

const maxBlockedKeys = 256

func (Block) kind() Kind { return KindBlock }

func (b Block) check() error {
	if strings.Trim(b.Why, " ") == "" {
		return errors.New("a reason is required: give one with --why")
	}
	return firstError(
		b.Head.check(KindBlock, byPerson),
		checkParses("of", b.Of, ParsePerson),
		checkSorted("keys", b.Keys, 1, maxBlockedKeys, ParseKeyOrPasskey),
		inField("why", CheckText(b.Why, MaxReason)),
	)
}
