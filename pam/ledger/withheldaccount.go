package ledger

import (
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

// WhyAccountWithheld returns an error if a grant may start nothing as an account.
func (f Findings) WhyAccountWithheld(account statement.Account, g broker.Grant) error {
	for _, h := range f.All {
		if withholdsAccount(h, account, g) {
			return fmt.Errorf("withheld on this host: %s (pim-hostd doctor)", h.What)
		}
	}
	return nil
}

// withholdsAccount spares grants that allow everything as root: their holders can start anything anyway.
func withholdsAccount(f finding.Finding, account statement.Account, g broker.Grant) bool {
	return f.Where == string(account) && f.Kind != finding.Unread && !f.Accepted && f.Withholds.Has(finding.OneAccount) && !allowsAll(g)
}

// WithholdsAccountOf reports whether the finding withholds an account that a part of a grant gives.
func WithholdsAccountOf(f finding.Finding, part finding.Part, g broker.Grant) bool {
	account := statement.Account(f.Where)
	gives := part == finding.Logins && slices.Contains(g.Accounts, account) ||
		part == finding.Sudo && slices.ContainsFunc(g.Sudo, func(r policy.SudoRule) bool { return r.As == account })
	return gives && withholdsAccount(f, account, g)
}
