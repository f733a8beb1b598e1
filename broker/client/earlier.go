package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// earlierTimeout limits how long Earlier waits for the brokers, so that it does not hold up an approver.
const earlierTimeout = 2 * time.Second

// Limits on how much of a broker's answer Earlier uses.
const (
	maxEarlierGrants  = 10
	maxEarlierReports = 30 // per grant
)

// Earlier lists a requester's most recent grants for the same role. Brokers could omit any of them.
type Earlier struct {
	Grants         []EarlierGrant `json:"grants"` // the newest first
	More           bool           `json:"more"`   // the requester may have other recent grants that are not listed here
	summary.Before `json:",embed"`
}

// EarlierGrant is one of a requester's past grants. The client cannot verify how the grant ended, or the counts of
// activity under it. Those values come from the brokers.
type EarlierGrant struct {
	summary.Outline `json:",embed"`
	// Unverified explains why this client could not verify the grant's signed messages, and is empty if it could. If it
	// is set, all fields of the embedded Outline are only the brokers' claims.
	Unverified string          `json:"unverified,omitzero"`
	Reports    []EarlierReport `json:"reports"`
}

// EarlierReport is a host's report of a sudo command, a refusal, or changes left behind.
type EarlierReport struct {
	At       statement.Time       `json:"at"`
	Host     statement.HostName   `json:"host"`
	What     statement.ReportWhat `json:"what"`
	Account  statement.Account    `json:"account,omitzero"`
	Text     string               `json:"text"`
	Verified bool                 `json:"verified"` // one of the grant's hosts signed the report
}

// Earlier returns what the requester did under the same role before. The error is of kind Missing if the brokers do
// not show the history to this user. It does not fetch keys from identity providers.
func (c *Client) Earlier(ctx context.Context, r Request) (Earlier, error) {
	reads, err := c.API(ctx)
	if err != nil {
		return Earlier{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, earlierTimeout)
	defer cancel()
	shown, err := auditquery.Earlier(ctx, reads, r.ID())
	if err != nil {
		return Earlier{}, err
	}
	return c.verifyEarlier(shown, r), nil
}

func (c *Client) verifyEarlier(shown summary.Earlier, of Request) Earlier {
	e := Earlier{Before: shown.Before, More: shown.More || len(shown.Grants) > maxEarlierGrants}
	for _, claimed := range shown.Grants[:min(len(shown.Grants), maxEarlierGrants)] {
		g := EarlierGrant{Outline: claimed.Outline}
		grant, err := c.proveOutline(&g.Outline, claimed.Dossier, of)
		if err != nil {
			g.Unverified = err.Error()
		}
		if slices.ContainsFunc(e.Grants, func(other EarlierGrant) bool { return other.ID == g.ID }) {
			continue
		}

		for _, proof := range claimed.Reports[:min(len(claimed.Reports), maxEarlierReports)] {
			r := summary.Body[statement.Report](proof)
			if r.Grant != string(g.ID) {
				continue
			}
			isVerified := err == nil && c.isSignedUnder(grant, r.Host, proof, shown.Enrolments[r.Host])
			for _, one := range r.Each() {
				if text := summary.NotableText(one); text != "" {
					g.Reports = append(g.Reports, EarlierReport{one.At, one.Host, one.What, one.Account, text, isVerified})
				}
			}
		}

		g.Reports = withLastCommands(g.Reports)
		e.Grants = append(e.Grants, g)
	}

	slices.SortStableFunc(e.Grants, func(a, b EarlierGrant) int { return cmp.Compare(b.From, a.From) })
	return e
}

// withLastCommands removes the reports of all but the most recent sudo commands. The client has to trim the list
// itself, because brokers send whole batches of reports, and a batch can also contain older commands.
func withLastCommands(reports []EarlierReport) []EarlierReport {
	var kept []EarlierReport
	commands := 0
	for _, r := range slices.Backward(reports) {
		if r.What == statement.CommandRan {
			commands++
		}
		if r.What != statement.CommandRan || commands <= summary.EarlierOfKind {
			kept = append(kept, r)
		}
	}
	slices.Reverse(kept)
	return kept
}

// proveOutline verifies the grant proof d, and copies the verified values into o, which is the brokers' summary of that
// grant. It fails unless the grant's user and role are like.Person and like.Role.
func (c *Client) proveOutline(o *summary.Outline, d broker.Dossier, like Request) (none hostverify.Grant, err error) {
	r, err := c.VerifyDossier(d)
	switch {
	case err != nil:
		return none, err
	case r.Person != like.Person || r.Role != like.Role || (r.Person.FromDirectory() && !r.SignedIn.SameSubject(like.SignedIn)):
		return none, fmt.Errorf("it belongs to another user or role: %s, %s", r.Person, r.Role)
	case r.Grant == nil:
		return none, cmp.Or(r.unverified(), errors.New("its signed messages do not prove a grant"))
	}

	proved, err := hostverify.ProveGrant(hostverify.Trust{Chain: c.chainOfDossier(d)}, d)
	if err != nil {
		return none, cmp.Or(r.unverified(), err)
	}

	g := r.Grant
	o.ID = g.ID
	o.Where = summary.Where(g.Hosts, g.Labels)
	o.From = g.From
	o.Until = g.Until
	o.Reason = r.Reason
	o.Ticket = r.Ticket
	o.Command = g.Command
	o.Approvers = nil
	for _, d := range r.Decisions {
		if d.Counts && d.Verdict == statement.Approve {
			o.Approvers = lists.AppendNew(o.Approvers, d.Person)
		}
	}
	return proved, nil
}

// isSignedUnder reports whether a report was signed by one of the grant's hosts. If this client does not know the host,
// the host's key comes from the enrolment that the brokers sent. The result is false if the brokers could have forged
// that enrolment.
func (c *Client) isSignedUnder(g hostverify.Grant, name statement.HostName, report, enrolment statement.Proof) bool {
	store := c.openHosts()
	defer store.Close()
	var known []statement.Enrolment
	hosts := c.loadHosts(store.Find([]string{string(name)}))
	if host, isKnown := hosts[name]; isKnown {
		known = append(known, host.Enrolment)
	}

	fleet := hostverify.NewFleet(hostverify.Trust{Chain: c.Chain()}, known, false)
	if removal := hoststore.Removals.Get(store, summary.Body[statement.Enrolment](enrolment).Identity); removal != nil {
		fleet.AddRemoval(*removal)
	}
	state := store.State()
	if store.Err != nil || fleet.AddEnrolment(enrolment) != nil || fleet.AddReport(report) != nil {
		return false
	}

	reporters := fleet.Coverage(g, c.Clock(), name).Reporters()
	return len(reporters) == 1 && reporters[0].Host.Doubt() == nil &&
		(hosts[name].Enrolment.Identity == reporters[0].Host.Identity() || !mayHavePruned(state, c.chain.Current(), reporters[0].Host))
}
