package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Entry says that somebody entered a host by break-glass or at its console, and that nobody has reviewed it yet.
type Entry struct {
	view       api.EntryView
	entered    statement.Report
	left       statement.Report // the zero report while somebody is in
	unverified error            // why it is not known to be this host's report; nil: the enrolled host signed it
	drill      *drill           // not nil: this stands for all entries of a drill, and has the fields of the first
}

// entryJSON is an entry as `inbox`, `status` and `show` print it.
type entryJSON struct {
	Entry      string                `json:"entry"` // e-N@HOST
	Host       statement.HostName    `json:"host"`
	How        string                `json:"how"` // break-glass, console or gap
	At         statement.Time        `json:"at"`
	Custodians []statement.Custodian `json:"custodians,omitempty"`
	Over       statement.Time        `json:"over,omitzero"`
	Items      []string              `json:"told"`              // as the host signed it
	Recordings []string              `json:"recordings"`        // of sudo: PATH: SHA-256
	More       int                   `json:"more,omitzero"`     // later ones that brokers do not keep apart
	Signed     bool                  `json:"signed"`            // by the machine that is enrolled as that host
	Entries    []string              `json:"entries,omitempty"` // of a drill; Entry is then d-N, and the other fields are of the first
}

// ID returns the id of the entry.
func (e Entry) ID() string {
	if e.drill != nil {
		return e.view.Drill
	}
	return summary.EntryID(e.entered.Session, e.entered.Host)
}

// enteredBy names the custodians, root at a console, or what is missing.
func enteredBy(r statement.Report) string {
	var names []string
	for _, custodian := range r.Custodians() {
		names = append(names, custodian.Name)
	}
	switch {
	case len(names) > 0:
		return strings.Join(names, ", ")
	case summary.EntryKind(r) == summary.ByConsole:
		return string(r.Account)
	}
	return strings.Join(r.Items, "; ")
}

// credentials returns what somebody entered with: custodians' keys, or a terminal.
func (e Entry) credentials() []string {
	var lines []string
	for _, item := range e.entered.Items {
		lines = append(lines, strings.TrimPrefix(item, statement.ItemCustodian))
	}
	return lines
}

// JSON returns the entry as commands print it with -o json.
func (e Entry) JSON() any {
	out := entryJSON{
		Entry: e.ID(), Host: e.entered.Host, How: summary.EntryKind(e.entered), At: e.view.At, Over: e.left.At,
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

// Entries returns the entries that nobody has reviewed yet, with one for each drill. It warns of the invalid ones.
func Entries(ctx context.Context, c *cli.Connection) (all []Entry, invalid int, err error) {
	all, invalid, err = singleEntries(ctx, c)
	return foldDrills(all, c.Clock()), invalid, err
}

// singleEntries returns the entries that nobody has reviewed yet. Brokers show them only to people who oversee hosts;
// brokers of 0.1.0 know none.
func singleEntries(ctx context.Context, c *cli.Connection) (all []Entry, invalid int, err error) {
	if !c.Oversees() {
		return nil, 0, nil
	}
	views, err := cli.Read(ctx, c, (*api.Client).Entries)
	if broker.KindOf(err) == broker.Missing {
		return nil, 0, nil
	}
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
		one, err := verifyEntry(c, view, hosts)
		if err != nil {
			c.Term.Warn("ignored an invalid report of a break-glass or console session on %s from the broker: %s", view.Host, err)
			continue
		}
		all = append(all, one)
	}
	return all, len(views) - len(all), nil
}

// EntriesOrWarn is Entries for a list of something else, which is useful without them.
func EntriesOrWarn(ctx context.Context, c *cli.Connection) []Entry {
	all, _, err := Entries(ctx, c)
	if err != nil && ctx.Err() == nil {
		c.Term.Warn("cannot list break-glass and console sessions: %s", err)
	}
	return all
}

// verifyEntry reads what a host signed. Once a host was removed or installed anew, nobody can verify any more who
// signed it.
func verifyEntry(c *cli.Connection, view api.EntryView, hosts map[statement.HostName]client.Host) (Entry, error) {
	opened, err := statement.Open(view.Report)
	if err != nil {
		return Entry{}, err
	}
	report, is := opened.Body.(statement.Report)
	if !is || report.What != statement.HostEntered || report.Host != view.Host {
		return Entry{}, errors.New("the report does not describe a session on that host")
	}
	e := Entry{view: view, entered: report}
	_, e.unverified = hosts[report.Host].Report(&view.Report, statement.HostEntered)
	if view.Left == nil {
		return e, nil
	}
	signedLeft, err := statement.Open(*view.Left)
	if err != nil {
		return Entry{}, err
	}
	left, is := signedLeft.Body.(statement.Report)
	_, unsigned := hosts[report.Host].Report(view.Left, statement.HostLeft)
	if !is || left.What != statement.HostLeft || left.Session != report.Session || (e.unverified == nil && unsigned != nil) {
		return Entry{}, errors.New("the logout report belongs to another session or machine")
	}
	e.left = left
	return e, nil
}

// text describes the entry in one line.
func (e Entry) text(now statement.Time) string {
	when := cli.Ago(e.view.At, now)
	if e.drill != nil {
		return fmt.Sprintf("%s logged in to %s in a drill%s %s", enteredBy(e.entered), cli.Count(len(e.drill.hosts()), "host"),
			cli.Unverified, when)
	}
	switch summary.EntryKind(e.entered) {
	case summary.ByBreakglass:
		return fmt.Sprintf("%s logged in to %s with break-glass keys %s", enteredBy(e.entered), e.entered.Host, when)
	case summary.ByConsole:
		return fmt.Sprintf("root logged in at the console of %s %s (%s)", e.entered.Host, when,
			strings.Join(e.entered.Items, "; "))
	}
	return fmt.Sprintf("%s may have missed a break-glass or console session (%s)", e.entered.Host, enteredBy(e.entered))
}

// maxWarned is how many entries WarnOfEntries names.
const maxWarned = 5

// newestFirst sorts entries: first where somebody is still in, and the newest before older ones.
func newestFirst(all []Entry) []Entry {
	return slices.SortedStableFunc(slices.Values(all), func(a, b Entry) int {
		if in := a.left.At == 0; in != (b.left.At == 0) {
			if in {
				return -1
			}
			return 1
		}
		return cmp.Compare(b.view.At, a.view.At)
	})
}

// WarnOfEntries names the entries that wait for a review, below a list of something else.
func WarnOfEntries(c *cli.Connection, all []Entry) {
	for i, e := range newestFirst(all) {
		if i == maxWarned {
			c.Term.Warn("%d more break-glass or console sessions are waiting for review: pim-ssh inbox", len(all)-i)
			return
		}
		c.Term.Warn("%s; this has not been reviewed: pim-ssh show %s", e.text(c.Clock()), e.ID())
	}
}

// Key tells the entry from all others. Two machines that had one name may both have an entry with the same id.
func (e Entry) Key() string {
	if e.drill != nil {
		return e.ID()
	}
	return e.view.Report.Hash().String()
}

// InboxRow returns the entry's line in an inbox.
func (e Entry) InboxRow(now statement.Time) []string {
	if e.drill != nil {
		return []string{e.ID(), enteredBy(e.entered), "drill" + cli.Unverified, cli.Count(len(e.drill.hosts()), "host"), "review",
			cli.Ago(e.view.At, now), cli.Count(len(e.drill.entries), "login") + " with break-glass keys"}
	}
	credentials := strings.Join(e.credentials(), "; ")
	if e.unverified != nil {
		credentials += cli.Unverified
	}
	return []string{e.ID(), enteredBy(e.entered), summary.EntryKind(e.entered), string(e.entered.Host), "review",
		cli.Ago(e.view.At, now), credentials}
}

// IsOpen reports whether somebody may still be logged in.
func (e Entry) IsOpen(doc *policy.Document, now statement.Time) bool {
	hasEnded := e.left.At != 0 || e.view.LeftArchived || summary.EntryKind(e.entered) == summary.ByGap
	return !hasEnded && now < e.view.At.Add(fsm.LongestEntry(doc))
}

// MayReview reports whether a person may review the entry.
func (e Entry) MayReview(doc *policy.Document, person statement.Person) bool {
	return fsm.MayReviewEntry(doc, fsm.Entry{Custodians: e.custodians()}, person)
}

// custodians returns the names of those who entered, sorted.
func (e Entry) custodians() []string {
	var names []string
	for _, custodian := range e.entered.Custodians() {
		names = append(names, custodian.Name)
	}
	slices.Sort(names)
	return names
}

// entriesAt returns the ids of the entries to one host.
func entriesAt(all []Entry, host statement.HostName) []string {
	var ids []string
	for _, e := range all {
		if e.drill != nil {
			ids = append(ids, entriesAt(e.drill.entries, host)...)
		} else if e.entered.Host == host {
			ids = append(ids, e.ID())
		}
	}
	return ids
}

// entriesOnHosts returns the entries and drills that concern one of the hosts.
func entriesOnHosts(all []Entry, hosts []Host) []Entry {
	return slices.DeleteFunc(slices.Clone(all), func(e Entry) bool {
		return !slices.ContainsFunc(hosts, func(h Host) bool { return len(h.Entries) > 0 && len(entriesAt([]Entry{e}, h.Name)) > 0 })
	})
}
