package agent

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
)

// What pim-ssh sudo asks before it runs sudo. These answers start nothing: sudo asks again, through PAM.

// CheckSudoCaller returns the uid of the account as which a process runs, or why sudo would refuse that process under
// every grant, with the next thing to type.
func (a *Agent) CheckSudoCaller(account string, p *system.Peer) (uid uint32, hint string, err error) {
	c, err := a.caller(account, p)
	if err != nil {
		return 0, "", err
	}
	r := a.judgeLoginBeforeBlock(statement.Account(account), p)
	return c.uid, r.hint, r.why
}

// MaySudo reports whether an account may start sudo now, under an open grant whose rules fit. If one fits and may start
// nothing, it says why.
func (a *Agent) MaySudo(account statement.Account, uid uint32, fit func([]policy.SudoRule) bool) (allowed bool, why error) {
	s := a.Snapshot()
	covers := func(g broker.Grant) bool { return fit(g.Sudo) && ledger.NotForHost(g, s.Host) == nil }
	for _, v := range a.Ledger.Filter(slices.Values(a.openings.ForSudo(account, uid)), covers) {
		if _, why = a.timeLeft(s, v, finding.Sudo); why == nil {
			return true, nil
		}
	}
	return false, why
}

// RefusalText is the line that a person is shown: why not, and what to type next.
func RefusalText(why error, hint string) string { return refusalText(deny(why, hint)) }
