package report

import (
	"context"
	"slices"

	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// alerts holds the period's alerts. Brokers derive alerts from the audit log; the log itself stores only the
// acknowledgements.
type alerts struct {
	Acknowledgements []*acknowledgement
	Unavailable      string // if set, the reason why the fields below are empty
	Total            alertCounts
	ByRule           map[policy.AlertRule]*alertCounts
	Listed           []listedAlert // excludes routine alerts
}

// maxExamples is how many info alerts of one rule are listed.
const maxExamples = 3

type acknowledgement struct {
	At       statement.Time
	Who, Why string
	IDs      []statement.AlertID
}

type alertCounts struct {
	Raised, Routine, Closed, Open int
	ClosedBy                      []statement.Person
}

type listedAlert struct {
	alert.Alert
	Closed *acknowledgement // nil unless the acknowledgement was logged in the period
}

func (c *alertCounts) add(a alert.Alert) {
	c.Raised++
	switch {
	case a.IsOpen():
		c.Open++
	case a.AcknowledgedBy == "":
		c.Routine++
	default:
		c.Closed++
		c.ClosedBy = lists.AppendNew(c.ClosedBy, a.AcknowledgedBy)
	}
}

func (p *period) fetchAlerts(ctx context.Context, c *cli.Connection) error {
	brokers, err := c.API(ctx)
	if err != nil {
		return err
	}
	all, err := auditquery.Alerts(ctx, brokers, true)
	p.addAlerts(all)
	return err
}

func (p *period) addAlerts(all []alert.Alert) {
	s := &p.Alerts
	type key struct {
		id statement.AlertID
		by string
	}
	closed := map[key]*acknowledgement{}
	for _, ack := range slices.Backward(s.Acknowledgements) {
		for _, id := range ack.IDs {
			closed[key{id, ack.Who}] = ack
		}
	}

	s.ByRule = map[policy.AlertRule]*alertCounts{}
	for _, a := range all {
		if !p.includes(a.At) || !p.Scope.hasAlert(a) {
			continue
		}
		s.Total.add(a)
		rule := lists.GetOrAdd(s.ByRule, a.Rule)
		rule.add(a)
		isRepeat := a.Severity == policy.Info && rule.Open+rule.Closed > maxExamples
		if !isRepeat && (a.IsOpen() || a.AcknowledgedBy != "") {
			s.Listed = append(s.Listed, listedAlert{a, closed[key{a.ID, string(a.AcknowledgedBy)}]})
		}
	}
	slices.SortStableFunc(s.Listed, func(a, b listedAlert) int { return b.urgency() - a.urgency() })
}

// urgency ranks an alert for sorting: by severity, and then open alerts above closed ones.
func (a listedAlert) urgency() int {
	rank := 2 * slices.Index([]policy.Severity{policy.Info, policy.Warning, policy.Critical}, a.Severity)
	if a.IsOpen() {
		rank++
	}
	return rank
}
