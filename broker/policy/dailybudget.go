package policy

// DailyBudget limits the bytes of signed messages that one source can add to the audit log per UTC day. Beyond it,
// routine messages are logged only as totals. A zero field means no budget.
type DailyBudget struct {
	Host int64 `json:"host,omitzero"` // for each host's reports
	Key  int64 `json:"key,omitzero"`  // for each user key, SSO subject or workload; counts only refused messages
}

// The allowed range of a daily budget, in bytes. The minimum leaves room for the largest single message. The maximum is
// more than brokers would accept from one key in a day anyway.
const (
	minDailyBudget = 100_000
	maxDailyBudget = 10_000_000_000
)

func (c *checker) checkDailyBudget() {
	b := c.doc.DailyBudget
	path := at("daily_budget")
	if b == (DailyBudget{}) {
		return
	}
	c.checkVersion(path, 5)
	check := func(field string, bytes int64) {
		if bytes != 0 && (bytes < minDailyBudget || bytes > maxDailyBudget || bytes%1000 != 0) {
			c.report(below(path, field), "must be between 100kB and 10GB, in whole kB")
		}
	}
	check("host", b.Host)
	check("key", b.Key)
}
