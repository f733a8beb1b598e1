package configfiles

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestBroadExemptionIsRefusedForRootAndForAccountsThatHumansUse(t *testing.T) {
	for account, applies := range map[statement.Account]bool{"borg": true, "postgres": true, "root": false, "deploy": false,
		"alice": false, "Alice": false} {
		p, found := Plan{
			GrantOnly:  []statement.Account{"deploy", "postgres", "root"},
			SudoFrom:   []statement.Account{"deploy"},
			People:     []statement.Account{"alice"},
			Accept:     []string{"exemption_reachable postgres", "exemption_reachable deploy", "exemption_reachable alice"},
			Exempt:     []Exempt{{Account: account, KeepsSudoers: true}},
			ExemptKeys: []policy.ExemptKey{{Account: account, AnyCommand: true}},
		}.WithoutRefusedExemptions()
		keepsRules := strings.Contains(p.Sudoers(), "!"+account.Sudoers()+" ALL=")
		if keepsRules != applies || (len(p.ExemptKeys) == 1) != applies || (len(found) == 0) != (account == "borg") {
			t.Errorf("%s: want %t, got %+v, %+v\n%s", account, applies, p.ExemptKeys, found, p.Sudoers())
		}
	}
}
