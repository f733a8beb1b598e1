package policy

// DailyBudget is how many bytes of signed statements one source adds to the record in a day of UTC before routine ones
// are summed up. A zero field means no budget.
type DailyBudget struct {
	Host int64 `json:"host,omitzero"` // of each host's reports
	Key  int64 `json:"key,omitzero"`  // of the refused statements of each listed key, machine or subject
}

// The least budget is more than the largest statement, and the largest more than brokers take from a key in a day.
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
