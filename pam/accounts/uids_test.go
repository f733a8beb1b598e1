//go:build root

package accounts

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestNewUIDRangeRejectsReservedOrReversedRanges(t *testing.T) {
	for uids, isValid := range map[[2]int64]bool{
		{60001, 65533}: true, {65536, 1<<31 - 1}: true, {70000, 70000}: true,
		{0, 0}: false, {60000, 60100}: false, {70001, 70000}: false, {60001, 65534}: false, {65535, 70000}: false,
		{70000, 1 << 31}: false, // https://github.com/canonical/authd/issues/525
	} {
		if _, err := NewUIDRange(uids[0], uids[1]); (err == nil) != isValid {
			t.Errorf("%v: %v", uids, err)
		}
	}
}

func TestNewAccountsGetUnusedUIDsFromConfiguredRange(t *testing.T) {
	onHosts(t, map[string]func(*host){
		"come from the chosen range": func(h *host) {
			before := h.give(claim(zoe, "zoe", 1))
			h.UIDs = UIDRange{70000, 70003}
			h.sh("userdel zoe; useradd -lN -g 4 -u 70001 byhand; groupadd -g 70002 team")
			h.keeps(before, claim(zoe, "zoe", 1))
			first := h.give(claim(yann, "yann", 1))
			h.sh("userdel yann; groupdel yann")
			second := h.give(claim(Owner{Person: "ann"}, statement.Account(strings.Repeat("a", 32)), 0))
			if min(first.UID, second.UID) != 70000 || max(first.UID, second.UID) != 70003 {
				h.Errorf("got %d and %d", first.UID, second.UID)
			}
			h.refuses(claim(Owner{Person: "bob"}, "bob", 0), "widen account_uids")
		},
		// https://github.com/moby/moby/issues/5419
		"do not make useradd or usermod extend lastlog": func(h *host) {
			h.Write("/var/log/lastlog", "")
			h.Write("/var/log/faillog", "")
			h.Write(h.Bindings+"/not-a-uid", "")
			h.keeps(h.give(claim(zoe, "zoe", 1)), claim(zoe, "z", 2))
			h.sh("test ! -s /var/log/lastlog; test ! -s /var/log/faillog")
		},
	})
}
