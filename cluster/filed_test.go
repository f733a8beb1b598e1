package cluster

import (
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// An operator's statement that was refused as too early is still signed, and a peer may offer its carryover.
func TestUnknownArchiveMessageIsAcceptedOnlyIfBrokerMayHaveForgottenIt(t *testing.T) {
	d := brokertest.New(t, nil)
	hash := statement.HashOf([]byte("another"))
	filed := statement.Archive{Head: d.Head(statement.KindArchive, "dave"), Size: 256, Root: hash, Until: 1, Carryover: hash}
	earlier := filed
	earlier.Created--
	all := slices.Repeat([]fsm.Archived{{Proof: d.Sign(filed, "dave")}}, fsm.MaxArchived)
	if !mayBeAccepted(nil, earlier, all) || mayBeAccepted(nil, filed, all) || mayBeAccepted(nil, earlier, all[1:]) {
		t.Error("only an earlier statement may be forgotten, and only by a state that keeps no more")
	}
}
