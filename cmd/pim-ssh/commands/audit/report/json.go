package report

import (
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/statement"
)

// result is the output of --json, a released format. It has the details that are too long for the page.
type result struct {
	File    string          `json:"file"`
	Events  int             `json:"events"`
	Verdict verdict.Verdict `json:"verdict"`

	Since           statement.Time                 `json:"since"`
	Until           statement.Time                 `json:"until"`
	Hosts           []statement.HostName           `json:"hosts,omitempty"` // set if the report covers only these
	Grants          []string                       `json:"grants"`          // the IDs of all grants and sessions
	Revisions       []revision                     `json:"revisions"`
	AccessReviews   accessReviews                  `json:"access_reviews"`
	Alerts          []alert.Alert                  `json:"alerts"`
	Privileges      map[string]int                 `json:"standing_privileges"` // how many hosts have each
	GrantsByHour    map[statement.RoleName][24]int `json:"grants_by_hour"`
	StandingByDay   []int                          `json:"standing_by_day"`
	UnapprovedByDay []int                          `json:"unapproved_by_day"`
}

// result returns the report's JSON. Call it after render.
func (p *period) result(file string) result {
	r := result{File: file, Events: p.Events, Verdict: p.Verdict, Since: p.since, Until: p.end() + 1, Revisions: p.Revisions,
		Privileges: p.privileges, GrantsByHour: map[statement.RoleName][24]int{}, StandingByDay: p.standingByDay,
		UnapprovedByDay: make([]int, len(p.standingByDay)), AccessReviews: p.AccessReviews}
	if p.Scope != nil {
		r.Hosts = lists.SortedKeys(p.Scope.hosts)
	}
	for _, a := range p.Accesses {
		r.Grants = append(r.Grants, a.ID)
	}
	for _, a := range p.Alerts.Listed {
		r.Alerts = append(r.Alerts, a.Alert)
	}
	for name, role := range p.roles {
		r.GrantsByHour[name] = role.Hours
	}
	for day := range r.UnapprovedByDay {
		r.UnapprovedByDay[day] = p.unapprovedByDay[day]
	}
	return r
}
