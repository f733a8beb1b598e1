package hostview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// BreakglassSession is a break-glass or console session on a host that nobody has reviewed yet.
type BreakglassSession struct {
	view       api.EntryView
	entered    statement.Report
	left       statement.Report // the logout report; zero while the session is open
	unverified error            // why the host's signature could not be verified, or nil if it is valid
	drill      *drill           // if set, this BreakglassSession represents a whole drill, and the other fields describe the drill's first session
}

// breakglassJSON is the JSON form of a BreakglassSession in `inbox`, `status` and `show`.
type breakglassJSON struct {
	Entry      string                `json:"entry"` // the session's ID, as e-N@HOST
	Host       statement.HostName    `json:"host"`
	How        string                `json:"how"` // "break-glass", "console", or "gap" if the host may have missed a session
	At         statement.Time        `json:"at"`
	Custodians []statement.Custodian `json:"custodians,omitempty"`
	Over       statement.Time        `json:"over,omitzero"`
	Items      []string              `json:"told"`          // the details from the host's signed report
	Recordings []string              `json:"recordings"`    // sudo recordings, each as "PATH: SHA-256"
	More       int                   `json:"more,omitzero"` // how many later sessions appear only in the audit log
	// Signed is true if the report's signature was verified. It is false if the host has since been removed or
	// reinstalled.
	Signed bool `json:"signed"`
	// Entries lists the IDs of a drill's sessions, and is empty for a single session. For a drill, the "entry" field
	// holds the drill's ID (d-N), and the other fields describe the drill's first session.
	Entries []string `json:"entries,omitempty"`
}

// ID returns the ID of the session (e-N@HOST) or drill (d-N).
func (e BreakglassSession) ID() string {
	if e.drill != nil {
		return e.view.Drill
	}
	return summary.BreakglassID(e.entered.Session, e.entered.Host)
}

// whoLoggedIn returns who logged in: the custodians for a break-glass session, or the account for a console session. A
// host can also report that it may have failed to notice sessions. Such a report names nobody, so whoLoggedIn returns the
// host's explanation instead.
func whoLoggedIn(r statement.Report) string {
	var names []string
	for _, custodian := range r.Custodians() {
		names = append(names, custodian.Name)
	}
	switch {
	case len(names) > 0:
		return strings.Join(names, ", ")
	case summary.BreakglassKind(r) == summary.ByConsole:
		return string(r.Account)
	}
	return strings.Join(r.Items, "; ")
}

// credentials returns how the user logged in: the custodians' keys, or the console's terminal.
func (e BreakglassSession) credentials() []string {
	var lines []string
	for _, item := range e.entered.Items {
		lines = append(lines, strings.TrimPrefix(item, statement.ItemCustodian))
	}
	return lines
}

// JSON returns the session as commands print it with -o json.
func (e BreakglassSession) JSON() any {
	out := breakglassJSON{
		Entry: e.ID(), Host: e.entered.Host, How: summary.BreakglassKind(e.entered), At: e.view.At, Over: e.left.At,
		Custodians: e.entered.Custodians(), Items: e.entered.Items, Recordings: []string{}, More: e.view.More,
		Signed: e.unverified == nil,
	}
	if e.drill != nil {
		out.Entries = e.drill.ids()
		out.Signed = len(e.drill.unverified()) == 0
	}
	for _, item := range e.left.Items {
		if recording, is := strings.CutPrefix(item, statement.ItemRecording); is {
			out.Recordings = append(out.Recordings, recording)
		}
	}
	return out
}

// BreakglassSessions returns the unreviewed break-glass and console sessions, with the sessions of each drill combined
// into one item. It warns about invalid reports and counts them.
func BreakglassSessions(ctx context.Context, c *cli.Connection) (all []BreakglassSession, invalid int, err error) {
	all, invalid, err = singleSessions(ctx, c)
	return foldDrills(all, c.Clock()), invalid, err
}

// singleSessions returns the unreviewed break-glass and console sessions, listing each session of a drill separately.
// Brokers show these sessions only to operators, auditors and stewards, so other users get an empty result.
func singleSessions(ctx context.Context, c *cli.Connection) (all []BreakglassSession, invalid int, err error) {
	if !c.Oversees() {
		return nil, 0, nil
	}

	views, err := c.Read(ctx, (*api.Client).Entries)
	if err != nil || len(views) == 0 {
		return nil, 0, err
	}

	var names []statement.HostName
	for _, view := range views {
		names = append(names, view.Host)
	}
	hosts, err := c.HostsNamed(ctx, names...)
	if err != nil {
		return nil, 0, err
	}

	for _, view := range views {
		one, err := verifyBreakglass(view, hosts)
		if err != nil {
			c.Term.Warn("ignored an invalid report of a break-glass or console session on %s from the broker: %s", view.Host, err)
			continue
		}
		all = append(all, one)
	}
	return all, len(views) - len(all), nil
}

// BreakglassOrWarn is like BreakglassSessions, but turns an error into a warning. It is for commands whose main output
// is useful without the sessions.
func BreakglassOrWarn(ctx context.Context, c *cli.Connection) []BreakglassSession {
	all, _, err := BreakglassSessions(ctx, c)
	if err != nil && ctx.Err() == nil {
		c.Term.Warn("cannot list break-glass and console sessions: %s", err)
	}
	return all
}

// verifyBreakglass decodes and verifies a session's login and logout reports. If the host has since been removed or
// reinstalled, its signature cannot be checked, and the BreakglassSession is marked as unverified.
func verifyBreakglass(view api.EntryView, hosts map[statement.HostName]client.Host) (BreakglassSession, error) {
	opened, err := statement.Open(view.Report)
	if err != nil {
		return BreakglassSession{}, err
	}
	report, is := opened.Body.(statement.Report)
	if !is || report.What != statement.HostEntered || report.Host != view.Host {
		return BreakglassSession{}, errors.New("the report does not describe a session on that host")
	}

	e := BreakglassSession{view: view, entered: report}
	_, e.unverified = hosts[report.Host].Report(&view.Report, statement.HostEntered)
	if view.Left == nil {
		return e, nil
	}

	signedLeft, err := statement.Open(*view.Left)
	if err != nil {
		return BreakglassSession{}, err
	}
	left, is := signedLeft.Body.(statement.Report)
	_, unsigned := hosts[report.Host].Report(view.Left, statement.HostLeft)
	if !is || left.What != statement.HostLeft || left.Session != report.Session || (e.unverified == nil && unsigned != nil) {
		return BreakglassSession{}, errors.New("the logout report belongs to another session or machine")
	}
	e.left = left
	return e, nil
}

// text describes the session in one line.
func (e BreakglassSession) text(now statement.Time) string {
	when := cli.Ago(e.view.At, now)
	if e.drill != nil {
		return fmt.Sprintf("%s logged in to %s in a drill%s %s", whoLoggedIn(e.entered), text.Count(len(e.drill.hosts()), "host"),
			cli.Unverified, when)
	}
	switch summary.BreakglassKind(e.entered) {
	case summary.ByBreakglass:
		return fmt.Sprintf("%s logged in to %s with break-glass keys %s", whoLoggedIn(e.entered), e.entered.Host, when)
	case summary.ByConsole:
		return fmt.Sprintf("root logged in at the console of %s %s (%s)", e.entered.Host, when,
			strings.Join(e.entered.Items, "; "))
	}
	return fmt.Sprintf("%s may have missed a break-glass or console session (%s)", e.entered.Host, whoLoggedIn(e.entered))
}

// maxWarned is the maximum number of sessions that WarnOfBreakglass lists individually.
const maxWarned = 5

// newestFirst returns the sessions sorted with open ones first, and then from newest to oldest.
func newestFirst(all []BreakglassSession) []BreakglassSession {
	return slices.SortedStableFunc(slices.Values(all), func(a, b BreakglassSession) int {
		if in := a.left.At == 0; in != (b.left.At == 0) {
			if in {
				return -1
			}
			return 1
		}
		return cmp.Compare(b.view.At, a.view.At)
	})
}

// WarnOfBreakglass warns about sessions that are waiting for review. Commands call it after their main output.
func WarnOfBreakglass(c *cli.Connection, all []BreakglassSession) {
	for i, e := range newestFirst(all) {
		if i == maxWarned {
			c.Term.Warn("%d more break-glass or console sessions are waiting for review: pim-ssh inbox", len(all)-i)
			return
		}
		c.Term.Warn("%s; this has not been reviewed: pim-ssh show %s", e.text(c.Clock()), e.ID())
	}
}

// Key returns a unique identifier for the session. The result of the ID method is not unique: if a new machine takes
// over a host name, its sessions can have the same IDs as the old machine's.
func (e BreakglassSession) Key() string {
	if e.drill != nil {
		return e.ID()
	}
	return e.view.Report.Hash().String()
}

// InboxRow returns the session's row in the inbox table.
func (e BreakglassSession) InboxRow(now statement.Time) []string {
	if e.drill != nil {
		return []string{e.ID(), whoLoggedIn(e.entered), "drill" + cli.Unverified, text.Count(len(e.drill.hosts()), "host"), "review",
			cli.Ago(e.view.At, now), text.Count(len(e.drill.breakglass), "login") + " with break-glass keys"}
	}
	credentials := strings.Join(e.credentials(), "; ")
	if e.unverified != nil {
		credentials += cli.Unverified
	}
	return []string{e.ID(), whoLoggedIn(e.entered), summary.BreakglassKind(e.entered), string(e.entered.Host), "review",
		cli.Ago(e.view.At, now), credentials}
}

// IsOpen reports whether somebody may still be logged in.
func (e BreakglassSession) IsOpen(doc *policy.Document, now statement.Time) bool {
	hasEnded := e.left.At != 0 || e.view.LeftArchived || summary.BreakglassKind(e.entered) == summary.ByGap
	return !hasEnded && now < e.view.At.Add(fsm.LongestBreakglass(doc))
}

// MayReview reports whether a user may review the session.
func (e BreakglassSession) MayReview(doc *policy.Document, person statement.Person) bool {
	return fsm.MayReviewBreakglass(doc, fsm.BreakglassSession{Custodians: e.custodians()}, person)
}

// custodians returns the sorted names of the custodians who logged in.
func (e BreakglassSession) custodians() []string {
	var names []string
	for _, custodian := range e.entered.Custodians() {
		names = append(names, custodian.Name)
	}
	slices.Sort(names)
	return names
}

// BreakglassIDsOn returns the IDs of the sessions on one host, including sessions that belong to drills.
func BreakglassIDsOn(all []BreakglassSession, host statement.HostName) []string {
	var ids []string
	for _, e := range all {
		if e.drill != nil {
			ids = append(ids, BreakglassIDsOn(e.drill.breakglass, host)...)
		} else if e.entered.Host == host {
			ids = append(ids, e.ID())
		}
	}
	return ids
}

// BreakglassOnHosts returns the sessions and drills that involve any of the hosts.
func BreakglassOnHosts(all []BreakglassSession, hosts []Host) []BreakglassSession {
	return lists.Drop(all, func(e BreakglassSession) bool {
		return !slices.ContainsFunc(hosts, func(h Host) bool {
			return len(h.BreakglassIDs) > 0 && len(BreakglassIDsOn([]BreakglassSession{e}, h.Name)) > 0
		})
	})
}
