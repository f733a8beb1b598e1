package requestview

import (
	"fmt"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
)

// UnverifiedJSON holds details of a request that only the brokers report. They cannot be verified, and no signed
// message depends on them.
type UnverifiedJSON struct {
	Source string `json:"source,omitzero"` // the requester's network address
	Local  string `json:"local,omitzero"`  // the time of the request, in the time zone of the role's working hours
	Code   bool   `json:"code"`            // the request included a correct TOTP code
	// Hook is set if the role has an external service (a hook) that checks requests. It is the ID that the service
	// assigned to this check.
	Hook    string          `json:"hook,omitzero"`
	More    int             `json:"more,omitzero"`    // how many extra approvals the role's external hook demands
	First   bool            `json:"first"`            // the user has never had this role before
	Unusual bool            `json:"unusual,omitzero"` // the user has made many requests, but hardly any at this hour
	Budget  *api.BudgetView `json:"budget,omitzero"`
}

// NewUnverifiedJSON collects the details of r that come only from the brokers, such as the requester's network address.
func NewUnverifiedJSON(r client.Request) UnverifiedJSON {
	view := r.View
	w := UnverifiedJSON{
		Source: view.Judged.Source, Local: view.Judged.Local, More: view.MoreApprovals, First: view.First,
		Unusual: view.Unusual, Budget: view.Budget,
	}
	w.Code = view.Judged.Code != nil && view.Judged.Code.Right
	if view.Judged.Hook != nil {
		w.Hook = view.Judged.Hook.Evaluation
	}
	return w
}

// lines formats the details for an approver's card.
func (w UnverifiedJSON) lines(r client.Request, role policy.Role) []string {
	var lines []string
	if w.Source != "" {
		lines = append(lines, "source address: "+w.Source)
	}
	if role.Hours != nil && w.Local != "" {
		lines = append(lines, "local time: "+w.Local+" in "+role.Hours.Zone)
	}
	if role.Factors.Ask == policy.TOTP {
		lines = append(lines, map[bool]string{true: "the TOTP code was correct",
			false: "a correct TOTP code was entered shortly before"}[w.Code])
	}

	if w.First {
		lines = append(lines, fmt.Sprintf("%s has never had this role before", r.Person))
	}
	if w.Unusual {
		lines = append(lines, fmt.Sprintf("outside %s's usual hours: requested on %s UTC", r.Person,
			r.View.FiledAt.Std().UTC().Format("Mon 15:04")))
	}
	if w.Budget != nil {
		lines = append(lines, fmt.Sprintf("budget: %s of %s per %s used; this request would add %s",
			w.Budget.Used.Text(),
			w.Budget.Time.Text(), w.Budget.Per.Text(), r.Duration.Text()))
	}

	if w.Hook != "" && role.Hook == nil {
		lines = append(lines, fmt.Sprintf("a hook allowed it (evaluation %s), but the role has none now", w.Hook))
	} else if w.Hook != "" {
		lines = append(lines, fmt.Sprintf("the hook %s allows it (evaluation %s)", role.Hook.URL,
			w.Hook))
	}
	if w.More > 0 {
		lines = append(lines, "the hook requires "+text.Count(w.More, "more approval"))
	}
	return lines
}
