package web

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"filippo.io/age"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/web/layout"
)

const (
	// recordTimeout is how long years of the record, or a huge recording, may take.
	recordTimeout = 15 * time.Minute
	grantsPerPage = 100
	maxReasons    = 5
	defaultPeriod = "30d"
)

// auditViews are the views that read the record.
type auditViews struct {
	reader, player *connection // so that a long recording holds up no list
	identities     []age.Identity
}

func newAuditViews(env *cli.Env, k *keyboard) *auditViews {
	return &auditViews{reader: newConnection(env, k), player: newConnection(env, k)}
}

func (a *auditViews) views() []view {
	all := []view{
		{path: "record", tab: "Audit log", read: readRecord, reader: a.reader},
		{path: "record-grant", under: "record", read: readRecordedGrant, reader: a.reader},
		{path: "recordings", under: "record", read: a.readRecordings, reader: a.player, scripts: []string{"playback.js"}},
	}
	for i := range all {
		all[i].refusal, all[i].still, all[i].timeout, all[i].styles = unlessAuditor, true, recordTimeout, []string{"record.css"}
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

// requestAdvice is a sentence that names the request which would make the user one of these admins, or "".
func requestAdvice(c *cli.Connection, admins ...statement.Admin) string {
	role, eligible := c.Policy().AdminRoleFor(c.Person(), admins...)
	if !eligible {
		return ""
	}
	return " To become one, run pim-ssh request " + string(role) + ` --why "…".`
}

func (a *auditViews) routes(mux *http.ServeMux) { mux.HandleFunc("GET /record.csv", a.saveGrants) }

// grantFilter is the options of pim-ssh audit grants, as they were typed.
type grantFilter struct{ Since, Until, Person, Host, Role, Account string }

func grantFilterOf(query url.Values) grantFilter {
	get := func(name string) string { return strings.TrimSpace(query.Get(name)) }
	f := grantFilter{get("since"), get("until"), get("person"), get("host"), get("role"), get("account")}
	if !query.Has("since") {
		f.Since = defaultPeriod
	}
	return f
}

func (f grantFilter) query() url.Values {
	return url.Values{"since": {f.Since}, "until": {f.Until}, "person": {f.Person}, "host": {f.Host}, "role": {f.Role},
		"account": {f.Account}}
}

// find returns the grants and entries that fit, oldest first.
func (f grantFilter) find(ctx context.Context, c *cli.Connection) (*reader.Selection, reader.Answer, error) {
	s, err := audit.Filters(f.Since, f.Until, f.Person, f.Host, f.Role).Selection(c.Env)
	if err != nil {
		return nil, reader.Answer{}, err
	}
	if _, err := statement.ParseAccount(f.Account); err != nil && f.Account != "" {
		return nil, reader.Answer{}, cli.Usage("root", "account: %v", err)
	}
	if err := audit.OpenWith(ctx, c, s); err != nil {
		return nil, reader.Answer{}, err
	}
	answer, err := s.Answer(ctx, audit.KeepAccount(c.Term, statement.Account(f.Account)))
	return s, answer, err
}

// shownVerdict is a verdict as a page shows it.
type shownVerdict struct {
	State   verdict.State
	Basis   string
	Reasons []string
	Omitted int
}

func newShownVerdict(s *reader.Selection, v verdict.Verdict) shownVerdict {
	lines := audit.ReasonLines(v)
	shown := min(len(lines), maxReasons)
	return shownVerdict{v.State, audit.DescribeBasis(s.Basis()), lines[:shown], len(lines) - shown}
}

// pager leads through a list that is longer than a page.
type pager struct {
	First, Last, All int // counted from 1
	Start, Previous  string
	Next             string
}

// skipOf returns how many items come before a page.
func skipOf(query url.Values) int {
	skip, _ := strconv.ParseUint(query.Get("skip"), 10, 30) // what is no number is the first page
	return int(skip)
}

// newPager describes the page that has so many items after those that it skips. size is 0 if pages differ in size.
func newPager(path string, query url.Values, skip, shown, size, all int) pager {
	link := func(skip int) string {
		query.Set("skip", strconv.Itoa(max(skip, 0)))
		return path + "?" + query.Encode()
	}
	p := pager{First: skip + 1, Last: skip + shown, All: all}
	if skip > 0 {
		p.Start = link(0)
	}
	if skip > 0 && size > 0 {
		p.Previous = link(skip - size)
	}
	if p.Last < all {
		p.Next = link(p.Last)
	}
	return p
}

type recordPage struct {
	Filter  grantFilter
	Problem *layout.Problem // the form stays, to be corrected
	Rows    []recordRow
	Pager   pager
	CSV     string
	Verdict shownVerdict
}

// recordRow is a grant or entry in words.
type recordRow struct {
	reader.Grant
	Short, Who, Where, As, ApprovedBy string
}

func newRecordRow(a reader.Grant) recordRow {
	row := recordRow{Grant: a, Short: a.ID, Who: summary.Join(a.People(), ", "), Where: summary.Some(a.Where(), ", "),
		As: strings.Join(audit.AccountsOf(a.Access), ", "), ApprovedBy: summary.Join(a.Approvers, ", ")}
	if a.Kind == summary.ByGrant {
		row.Short = cli.ShortID(a.ID)
	}
	return row
}

// NeedsALook reports whether a host refused something, found residue or recorded less than it should.
func (r recordRow) NeedsALook() bool {
	return r.Refusals+r.Incomplete+r.SummedReports+len(r.Residue) > 0
}

func readRecord(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	p := recordPage{Filter: grantFilterOf(query)}
	s, answer, err := p.Filter.find(ctx, c)
	if kind := broker.KindOf(err); kind == broker.Invalid || kind == broker.Missing {
		p.Problem = problemOf(err)
		return content{"Audit log", "record", p}, nil
	}
	if err != nil {
		return content{}, err
	}
	found := answer.Grants
	slices.Reverse(found)
	skip := min(skipOf(query), max(len(found)-1, 0))
	for _, a := range found[skip:min(skip+grantsPerPage, len(found))] {
		p.Rows = append(p.Rows, newRecordRow(a))
	}
	p.Pager = newPager("record", p.Filter.query(), skip, len(p.Rows), grantsPerPage, len(found))
	p.CSV, p.Verdict = "record.csv?"+p.Filter.query().Encode(), newShownVerdict(s, answer.Verdict)
	return content{"Audit log", "record", p}, nil
}

// saveGrants sends what pim-ssh audit grants --format csv prints.
func (a *auditViews) saveGrants(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), recordTimeout)
	defer cancel()
	var file bytes.Buffer
	warnings, err := a.reader.use(ctx, func(c *cli.Connection) error {
		_, answer, err := grantFilterOf(r.URL.Query()).find(ctx, c)
		if err != nil {
			return err
		}
		if answer.Verdict.State != verdict.Verified {
			audit.TellVerdict(c.Env, answer.Verdict, "the list of grants", "pim-ssh audit grants --json")
		}
		return audit.WriteGrantsCSV(&file, answer.Grants)
	})
	for _, warning := range warnings { // a file has no place for them
		a.reader.terminal.Warn("grants.csv: %s", warning)
	}
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	w.Header().Set("Content-Disposition", `attachment; filename="grants.csv"`)
	_, _ = w.Write(file.Bytes()) // it fails only when the browser has gone
}
