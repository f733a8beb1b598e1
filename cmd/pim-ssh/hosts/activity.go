package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Activity is one thing that a host reported of a grant, as the host signed it.
type Activity struct {
	At      statement.Time       `json:"at"`
	Host    statement.HostName   `json:"host"`
	What    statement.ReportWhat `json:"what"`
	Account statement.Account    `json:"account,omitzero"`
	Detail  []string             `json:"detail,omitempty"` // the command, why it was refused, or what was left behind
	Cleared bool                 `json:"-"`                // the host found changes, but says that this grant did not make them
}

// activityTimeout is how long brokers may search their record.
const activityTimeout = 20 * time.Second

// ActivityOf returns logins, commands, refusals and leftovers of a grant. It warns if that may not be all. Any host can
// name any grant, so it leaves out those that are not granted; nil: these are not known. If it has the proven grant, it
// also leaves out a machine that got a granted host's name only after the request.
func ActivityOf(ctx context.Context, c *cli.Connection, id broker.GrantID, granted []statement.HostName,
	grant *broker.Grant) []Activity {
	proofs, err := ReadActivity(ctx, c, id)
	var enrolled map[statement.HostName]client.Host
	if len(proofs) > 0 {
		enrolled, _ = c.Hosts(ctx) // without them no report verifies, which is said below
	}
	var all []Activity
	for _, proof := range proofs {
		var r statement.Report
		if statement.DecodeStrict(proof.Payload, &r) != nil || r.Grant != string(id) ||
			granted != nil && !slices.Contains(granted, r.Host) {
			continue
		}
		some := activityIn(r)
		if len(some) == 0 {
			continue
		}
		if _, unsigned := enrolled[r.Host].Report(&proof, r.What); unsigned != nil {
			err = fmt.Errorf("a report from %s: %w", r.Host, unsigned)
			continue
		}
		if grant != nil && isAdmittedTooLate(enrolled[r.Host], *grant) {
			err = fmt.Errorf("the machine that reports as %s was admitted after the request", r.Host)
			continue
		}
		all = append(all, some...)
	}
	if err != nil {
		c.Term.Warn("some host reports are missing (%s); auditors can see all of them with: pim-ssh audit show %s", err, id)
	}
	slices.SortStableFunc(all, func(a, b Activity) int { return cmp.Compare(a.At, b.At) })
	return all
}

// isAdmittedTooLate asks only for that reason: a host's labels and the role may have changed since the grant was used.
func isAdmittedTooLate(h client.Host, g broker.Grant) bool {
	err := hostverify.CheckHost(g, broker.Host{Name: h.Token.Name, Labels: h.Token.Labels, Admitted: h.Token.AdmittedAt()})
	return err != nil && broker.ReasonOf(err).Code == "grant-before-host"
}

func activityIn(report statement.Report) (all []Activity) {
	for _, r := range report.Each() {
		found := r.LeftBehind()
		if r.What == statement.ResidueFound {
			r.Items = found.Items()
		}
		if r.What == statement.ReportsSummed {
			r.Why = summary.SumText(r)
		}
		if isActivity(r) {
			all = append(all, Activity{r.At, r.Host, r.What, r.Account,
				append(cli.NonEmpty(cmp.Or(r.Command, r.Why)), r.Items...), found.Cleared != ""})
		}
	}
	return all
}

// ReadActivity returns the reports that a broker shows for a grant, unverified. With an error it may return some.
func ReadActivity(ctx context.Context, c *cli.Connection, id broker.GrantID) ([]statement.Proof, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, activityTimeout)
	defer cancel()
	var proofs []statement.Proof
	for after := uint64(0); ; {
		page, err := brokers.Activity(ctx, id, after)
		if proofs = append(proofs, page.Reports...); err != nil || page.After <= after {
			if page.Archived {
				err = errors.New("the oldest may have been archived")
			}
			return proofs, err
		}
		after = page.After
	}
}

var activityLabels = map[statement.ReportWhat]string{statement.SessionOpened: "logged in",
	statement.CommandRan: "sudo ran", statement.ReportsSummed: "summary",
	statement.SessionRefused: "refused", statement.ResidueFound: "leftovers"}

// isActivity leaves out the sessions of sudo, whose commands are shown.
func isActivity(r statement.Report) bool {
	return activityLabels[r.What] != "" && (r.What != statement.SessionOpened || r.Service == "sshd")
}

// ActivityFields shows activity on a card.
func ActivityFields(c *cli.Connection, all []Activity) []term.Field {
	var fields []term.Field
	for _, a := range all {
		where := strings.TrimPrefix(string(a.Account)+"@"+string(a.Host), "@")
		label := activityLabels[a.What]
		if a.Cleared {
			label = "noticed"
		}
		fields = append(fields, term.Field{Label: label, Lines: []string{c.Instant(a.At) + " " + where}},
			term.Field{Lines: a.Detail, Quoted: true})
	}
	return fields
}
