package configfiles

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
)

func TestThreat_BlockersKeyIsNotAuthorizedToLogInToAnyAccount(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		brokertest.WithBlocker(doc)
		doc.ListedKeysOnly = &policy.ListedKeysOnly{Hosts: policy.Selector{Any: true}}
	})
	p := ForChain(Debian(), d.Chain, "db1", nil)
	files := fmt.Sprint(p.OwnKeyFiles())
	people := d.Chain.Current().People
	if strings.Contains(files, string(people["mallory"].Keys[0])) || !strings.Contains(files, string(people["bob"].Keys[0])) {
		t.Errorf("want bob's key, and not the blocker's: %s", files)
	}
	if accounts := slices.Concat(p.People, p.ListedKeyAccounts()); slices.Contains(accounts, "") {
		t.Errorf("an account has no name: %q", accounts)
	}
}
