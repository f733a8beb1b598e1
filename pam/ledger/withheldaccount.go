package ledger

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// OneAccount is logins and sudo as the account that is the place of a finding. The rest of a grant goes on.
const OneAccount Part = "account"

// WhyAccountWithheld returns an error if a grant may start nothing as an account.
func (f Findings) WhyAccountWithheld(account statement.Account, g broker.Grant) error {
	for _, h := range f.All {
		if h.withholdsAccount(account, g) {
			return fmt.Errorf("withheld on this host: %s (pim-hostd doctor)", h.What)
		}
	}
	return nil
}

// withholdsAccount spares grants that allow everything as root: their holders can start anything anyway.
func (f Finding) withholdsAccount(account statement.Account, g broker.Grant) bool {
	return f.Where == string(account) && f.Kind != Unread && !f.Accepted && f.WithholdsPart(OneAccount) && !allowsAll(g)
}

// withholdsAccountOf reports whether the finding withholds an account that a part of a grant gives.
func (f Finding) withholdsAccountOf(part Part, g broker.Grant) bool {
	account := statement.Account(f.Where)
	gives := part == Logins && slices.Contains(g.Accounts, account) ||
		part == Sudo && slices.ContainsFunc(g.Sudo, func(r policy.SudoRule) bool { return r.As == account })
	return gives && f.withholdsAccount(account, g)
}
