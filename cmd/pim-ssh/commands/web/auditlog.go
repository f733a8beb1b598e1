package web

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestview"
)

const (
	// auditLogTimeout is long enough to read years of the audit log, or a huge recording.
	auditLogTimeout = 15 * time.Minute
	grantsPerPage   = 50
	// If the audit log has more than longLog events, the browser shows a quick preview while the list is being
	// verified.
	longLog                         = 5000
	reuseFor      statement.Seconds = 120 // how long the verified list of a long log is reused
	maxReasons                      = 20
	defaultPeriod                   = "30d"
)

// auditViews are the views that read the audit log.
type auditViews struct {
	reader, player *connection // two connections, so that loading a recording does not block the lists
	identities     []age.Identity
	// The most recent verified query result is cached here if the audit log is long. Access it only inside reader.use,
	// which serves as its lock.
	last grantList
}

func (a *auditViews) views() []view {
	all := []view{
		{path: "record", tab: "Audit log", read: a.readAuditLog, reader: a.reader, scripts: []string{"complete.js"}},
		{path: "record-grant", under: "record", read: readRecordedGrant, reader: a.reader, hasHeading: true},
		{path: "search", under: "record", read: a.readSearch, reader: a.player, scripts: []string{"complete.js"}},
		{path: "recordings", under: "record", read: a.readRecordings, reader: a.player, scripts: []string{"playback.js"}},
	}
	for i := range all {
		all[i].refusal = unlessAuditor
		all[i].still = true
		all[i].timeout = auditLogTimeout
		all[i].styles = []string{"record.css"}
	}
	return all
}

func unlessAuditor(c *cli.Connection) string {
	if c.Policy().Auditor(c.Person()) {
		return ""
	}
	return "Only auditors can read the audit log." +
		cmp.Or(requestAdvice(c, statement.Auditor), " To see who they are, run pim-ssh policy show.")
}

// requestAdvice tells the user how to request one of these admin roles, or returns "" if they are not eligible.
func requestAdvice(c *cli.Connection, admins ...statement.Admin) string {
	role, eligible := c.Policy().AdminRoleFor(c.Person(), admins...)
	if !eligible {
		return ""
	}
	return " To become one, run pim-ssh request " + string(role) + ` --why "…".`
}

// completeLink returns the URL of the full version of a slow page. The browser first gets a quick preview, and
// complete.js then loads this URL to replace it. The result is "" if query already asks for the full version.
func completeLink(path string, query url.Values) string {
	if query.Has("complete") {
		return ""
	}
	return path + "?" + query.Encode() + "&complete"
}

type auditLogPage struct {
	grantList
	Problem *layout.Problem
	Rows    []auditLogRow
	Pager   layout.Pager
	CSV     string
}

// grantList is the full result of an audit query, before paging.
type grantList struct {
	Filter     grantFilter
	Verdict    auditlog.PageVerdict
	Unenforced string // when hosts did not enforce
	ReadAt     statement.Time
	grants     []reader.Grant // newest first

	// Complete is set if this list is only a quick preview. It is the URL from which the browser loads the full,
	// verified list.
	Complete  string
	IsLastDay bool   // the preview covers only the last day
	Update    string // the link that reloads the list, if a cached list is shown
}

// auditLogRow is a grant or break-glass session, formatted for display.
type auditLogRow struct {
	reader.Grant
	Short, Who, Where, As, ApprovedBy string
	Sessions                          []string // the IDs of a drill's sessions, which share one row
}

func newAuditLogRow(a reader.Grant) auditLogRow {
	row := auditLogRow{Grant: a, Short: a.ID, Who: text.Join(a.People(), ", "), Where: summary.Some(a.Where(), ", "),
		As: strings.Join(auditlog.AccountsOf(a.Access), ", "), ApprovedBy: text.Join(a.Approvers, ", ")}
	if a.Kind == summary.ByGrant || a.Kind == summary.Ungranted {
		row.Short = cli.ShortID(a.ID)
	}
	return row
}

// Status returns the grant's status, or "" for a break-glass or console session.
func (r auditLogRow) Status() requestview.Status {
	if r.Kind != summary.ByGrant {
		return ""
	}
	return requestview.StatusOfPhase(broker.Phase(r.State), r.Command)
}

// Granted names what the grant was for, if that was one command.
func (r auditLogRow) Granted() string {
	return summary.Granted(r.Role, statement.Account(text.Join(r.Accounts, ",")))
}

// ShownState returns the verification result to display for the row.
func (r auditLogRow) ShownState() verdict.State { return auditlog.ShownState(r.Verdict) }

// NeedsALook reports whether an auditor should look at this grant or session. That is so if a host refused an action,
// if a host found changes that the user left behind, or if session recordings or host reports are incomplete.
func (r auditLogRow) NeedsALook() bool {
	return r.Refusals+r.Incomplete+r.SummedReports+len(r.Residue) > 0
}

// find returns the grants in the audit log that match a query. Verifying a long log takes many seconds, so for such a
// log it first returns a quick preview, and the browser then asks for the verified list. That list is cached for a
// short time, so that paging through it is fast.
func (a *auditViews) find(ctx context.Context, c *cli.Connection, query url.Values) (grantList, error) {
	list := grantList{Filter: grantFilterOf(query), ReadAt: c.Clock()}
	s, err := list.Filter.open(ctx, c)
	if err != nil {
		return list, err
	}

	isLong := s.Basis().Size > longLog
	if isLong {
		list.Complete = completeLink("record", query)
	}
	var answer reader.Answer
	switch {
	case list.Complete == "":
		a.last = grantList{} // if verification fails, the earlier result must not be shown again
		answer, err = list.Filter.answer(ctx, c, s)
	case a.last.canReplace(list):
		a.last.Update = list.Complete
		return a.last, nil
	default:
		lastDay := min(cmp.Or(s.Until, list.ReadAt), list.ReadAt).Add(-statement.Day)
		list.IsLastDay = s.Since < lastDay && !s.NamesSomething() && layout.SkipOf(query) == 0
		if list.IsLastDay {
			s.Since = lastDay
		}
		answer, err = list.Filter.preview(c, s)
	}

	slices.Reverse(answer.Grants)
	list.grants = answer.Grants
	list.Verdict = auditlog.NewPageVerdict(s, answer.Verdict, maxReasons)
	list.Unenforced = summary.Some(reader.DescribeUnenforced(answer.Unenforced), "; ")
	if err == nil && isLong && list.Complete == "" {
		a.last = list
	}
	return list, err
}

func (l grantList) canReplace(next grantList) bool {
	age := next.ReadAt.Sub(l.ReadAt)
	return age >= 0 && age < reuseFor && l.Filter.query().Encode() == next.Filter.query().Encode()
}

func (a *auditViews) readAuditLog(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	list, err := a.find(ctx, c, query)
	p := auditLogPage{grantList: list}
	if isMistyped(err) {
		p.Problem = problemOf(err)
		return content{"Audit log", "record", p}, nil
	}
	if err != nil {
		return content{}, err
	}

	found := list.grants
	skip := min(layout.SkipOf(query), max(len(found)-1, 0))
	shown := found[skip:min(skip+grantsPerPage, len(found))]
	for _, one := range shown {
		p.addRow(newAuditLogRow(one))
	}
	p.Pager = layout.NewPager("record", p.Filter.query(), skip, len(shown), grantsPerPage, len(found))
	p.CSV = "record.csv?" + p.Filter.query().Encode()
	return content{"Audit log", "record", p}, nil
}

// addRow adds a row to the page. The sessions of a drill share one, unless they need attention.
func (p *auditLogPage) addRow(row auditLogRow) {
	if row.Drill == "" || row.NeedsALook() || row.Verdict.State != verdict.Verified {
		p.Rows = append(p.Rows, row)
		return
	}
	i := slices.IndexFunc(p.Rows, func(other auditLogRow) bool { return other.Sessions != nil && other.Drill == row.Drill })
	if i < 0 {
		i = len(p.Rows)
		p.Rows = append(p.Rows, row)
	}
	p.Rows[i].Sessions = append(p.Rows[i].Sessions, row.ID)
}

// saveGrants sends what pim-ssh audit grants --format csv prints.
func (a *auditViews) saveGrants(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), auditLogTimeout)
	defer cancel()
	var file bytes.Buffer
	warnings, err := a.reader.use(ctx, func(ctx context.Context, c *cli.Connection) error {
		filter := grantFilterOf(r.URL.Query())
		s, err := filter.open(ctx, c)
		if err != nil {
			return err
		}
		answer, err := filter.answer(ctx, c, s)
		if err != nil {
			return err
		}
		if answer.Verdict.State != verdict.Verified {
			auditlog.PrintVerdict(c.Env, answer.Verdict, "the list of grants", "pim-ssh audit grants --json")
		}
		return auditlog.WriteGrantsCSV(&file, answer)
	})

	for _, warning := range warnings { // the CSV cannot hold warnings, so print them in the terminal
		a.reader.terminal.Warn("grants.csv: %s", warning)
	}
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}

	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	w.Header().Set("Content-Disposition", `attachment; filename="grants.csv"`)
	_, _ = w.Write(file.Bytes()) // writing fails only if the browser has disconnected
}
