//go:build root

package accounts

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// The account gets a group of its name, which a package that is installed later would take for its own.
func TestAccountCreationRefusesNameOfRootEquivalentGroup(t *testing.T) {
	onHosts(t, map[string]func(*host){"in any case": func(h *host) {
		for _, group := range append(policy.RootEquivalents(), "Wheel") {
			h.refuses(claim(zoe, statement.Account(group), 1), "equivalent to root")
		}
	}})
}
