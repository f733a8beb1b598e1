package policyfile

import (
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
)

func (r *reader) dailyBudget(n *node) (b policy.DailyBudget) {
	r.object(n, "daily_budget", nil,
		scalarField("host", false, &b.Host, r.size),
		scalarField("key", false, &b.Key, r.size),
	)
	return b
}

// size reads "500kB", "100MB" or "2GB".
func (r *reader) size(n *node, what string) int64 {
	bytes, fits := text.ParseSize(textOf(n))
	if !fits {
		r.Report(n, "%s must be a number with a unit, such as 500kB, 100MB or 2GB", what)
	}
	return bytes
}

func (y *yamlText) dailyBudget(doc *policy.Document) {
	var fields []string
	if doc.DailyBudget.Host > 0 {
		fields = append(fields, "host: "+text.Size(doc.DailyBudget.Host))
	}
	if doc.DailyBudget.Key > 0 {
		fields = append(fields, "key: "+text.Size(doc.DailyBudget.Key))
	}
	if len(fields) > 0 {
		y.line(0, "daily_budget: {%s}", strings.Join(fields, ", "))
	}
}

func (c *changes) dailyBudget() {
	change := func(before, after int64, who, what string) {
		switch {
		case before == after:
		case after == 0:
			c.add("%s no longer has a daily budget: all its %s are logged individually", who, what)
		default:
			c.add("above %s a day%s, the %s of %s are only summarised in the audit log", text.Size(after),
				when(before > 0, was(text.Size(before))), what, who)
		}
	}
	change(c.old.DailyBudget.Host, c.new.DailyBudget.Host, "a host", "sessions and sudo runs")
	change(c.old.DailyBudget.Key, c.new.DailyBudget.Key, "a key", "refused messages")
}
