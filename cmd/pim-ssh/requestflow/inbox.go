package requestflow

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// InboxItem is a request, review or task in the user's inbox.
type InboxItem struct {
	Key string   // unique in the inbox; for a review, the grant's ID or the session's hash
	Row []string // one value for each column of inboxHeader
	// Task describes something for the user to do, such as "the eligibility review of db-admin is open". If set, it is
	// printed instead of Row.
	Task string
	json any
	Next string // a hint with the command that handles the item

	// The time at which the item arrived, which is shown in the ASKED column. If the time is zero, the text in Row is
	// shown instead.
	at   statement.Time
	tone term.Tone // the colour of the ROLE column

	isEarly bool // the item is a review that cannot be signed yet, because the access has not ended

	// The request's reason, and remarks about the request such as "extension". A terminal shows the reason in the WHY
	// column, and the remarks below the table.
	reason string
	notes  []string
	// The command and its reason. A terminal shows them in full below the table, which could only show a part.
	command term.Card

	addDetails func(*InboxItem) // addDetails, if set, fetches more details from the brokers. It runs only when the item is printed.
}

func (item InboxItem) withDetails() InboxItem {
	if item.addDetails != nil {
		item.addDetails(&item)
	}
	return item
}

// cells returns Row as table cells, formatted for a terminal.
func (item InboxItem) cells(c *cli.Connection) []term.Cell {
	cells := term.Cells(item.Row...)
	role := slices.Index(inboxHeader, "ROLE")
	asked := slices.Index(inboxHeader, "ASKED")
	cells[role].Tone = item.tone
	cells[asked] = c.TimeCell(item.at, item.Row[asked])
	cells[slices.Index(inboxHeader, "WHY")].OnTerminal = item.reason
	return cells
}

// printNotes prints remarks about the item, such as "extension", below the table. Only a terminal needs this, because
// piped output has the remarks inside the table. It uses t.Result instead of t.Info, so that --quiet does not hide
// them.
func (item InboxItem) printNotes(t *term.Terminal) {
	if t.Columns() == 0 {
		return
	}
	for _, note := range item.notes {
		t.Result("note on %s: %s", item.Row[0], term.Cell{Text: note, Tone: term.Waiting})
	}
	t.Card(item.command)
}

const reviewHint = "check what was done, then run: pim-ssh access review ID --why …"

var inboxHeader = []string{"ID", "WHO", "ROLE", "HOSTS", "FOR", "ASKED", "WHY"}

// reviewJSON is what `inbox -o json` prints for an emergency grant that needs a review. renewalJSON is what it prints
// for a user's request to stay eligible for longer.
type reviewJSON struct {
	Review broker.GrantID     `json:"review"`
	Person statement.Person   `json:"person"`
	Role   statement.RoleName `json:"role"`
	At     statement.Time     `json:"at"`
	Reason string             `json:"reason"`
}

type renewalJSON struct {
	Renewal statement.RoleName `json:"renewal"`
	Person  statement.Person   `json:"person"`
	Until   statement.Time     `json:"until"`
	At      statement.Time     `json:"at"`
	Reason  string             `json:"reason"`
}

// ListInbox reads and prints the user's inbox.
func ListInbox(ctx context.Context, c *cli.Connection) error {
	inbox, err := ReadInbox(ctx, c)
	if err != nil {
		return err
	}
	c.LearnHosts(ctx)
	if c.JSON() {
		return inbox.PrintNew(c, map[string]bool{})
	}

	c.Term.WarnEach(inbox.Unread)
	if inbox.IsEmpty() {
		c.Term.Info("nothing is waiting for you")
	}

	var items []InboxItem
	var rows [][]term.Cell
	for _, item := range inbox.items(c.Clock()) {
		if item.Task != "" {
			item.printAlone(c.Term)
			continue
		}
		items = append(items, item.withDetails())
		rows = append(rows, item.cells(c))
	}
	if len(rows) == 0 {
		return nil
	}

	c.Term.PrintTable(term.Table{Header: inboxHeader, Rows: rows})
	for _, item := range items {
		item.printNotes(c.Term)
	}

	printed := map[string]bool{}
	for _, item := range items {
		if !printed[item.Next] {
			c.Term.Info("%s", item.Next)
		}
		printed[item.Next] = true
	}
	return nil
}

// PrintNew prints the items and warnings that are not in printed yet, and adds them to it.
func (in Inbox) PrintNew(c *cli.Connection, printed map[string]bool) error {
	for _, warning := range in.Unread {
		if !printed[warning] {
			c.Term.Warn("%s", warning)
		}
		printed[warning] = true
	}

	for _, item := range in.items(c.Clock()) {
		if printed[item.Key] {
			continue
		}
		printed[item.Key] = true
		item = item.withDetails()
		if !c.JSON() {
			item.printAlone(c.Term)
		} else if err := c.Term.JSON(item.json); err != nil {
			return err
		}
	}
	return nil
}

// printAlone prints a single item without the table's header. An item that is a task (see the Task field) goes to stderr,
// because it has no ID, and scripts expect each line of stdout to start with one.
func (item InboxItem) printAlone(t *term.Terminal) {
	if item.Task != "" {
		t.Warn("%s; run: %s", item.Task, item.Next)
		return
	}
	row := slices.Clone(item.Row)
	if t.Columns() > 0 && item.reason != "" {
		row[slices.Index(inboxHeader, "WHY")] = item.reason
	}
	t.Table(row, nil)
	item.printNotes(t)
}

// Inbox is everything that waits for the user.
type Inbox struct {
	requests []client.Request
	skipped  int         // requests that failed verification
	Reviews  []InboxItem // emergency grants and break-glass sessions to review
	Policy   []InboxItem // access reviews, and tasks for stewards
	Unread   []string    // a warning for each part of the inbox that could not be read
}

// HasInbox reports whether the user can receive requests or policy tasks, now or after renewing an expired SSO session.
func HasInbox(c *cli.Connection) bool {
	doc := c.Policy()
	for role := range doc.Roles {
		if IsApprover(doc, c.Person(), role) || doc.ReviewsEligibility(c.Person(), role) {
			return true
		}
	}
	return doc.Steward(c.Person()) || checkInboxSession(c) != nil
}

// DueReviews counts the emergency grants and break-glass sessions that the user can review now. Access cannot be
// reviewed until it has ended.
func (in Inbox) DueReviews() int {
	return len(lists.Keep(in.Reviews, func(review InboxItem) bool { return !review.isEarly }))
}

// ReadInbox reads the user's inbox. It fails if it cannot read the requests, and reports other failures in Unread.
func ReadInbox(ctx context.Context, c *cli.Connection) (in Inbox, err error) {
	in.requests, in.skipped, err = Decidable(ctx, c)
	if err != nil {
		return in, err
	}
	if err := checkInboxSession(c); err != nil {
		in.Unread = append(in.Unread, err.Error())
	}

	read := func(part string, list func(context.Context, *cli.Connection) ([]InboxItem, error)) []InboxItem {
		items, err := list(ctx, c)
		if err != nil {
			in.Unread = append(in.Unread, fmt.Sprintf("cannot list %s: %s", part, cli.Cause(err)))
		}
		return items
	}
	in.Reviews = read("reviews", ReviewItems)
	if c.Policy().Steward(c.Person()) {
		in.Policy = slices.Concat(read("renewals", renewalItems), read("proposed revisions", proposalItems),
			read("blocked keys", blockedKeyItems))
	}
	in.Policy = append(in.Policy, read("access reviews", accessReviewItems)...)
	return in, context.Cause(ctx)
}

// IsEmpty reports whether the whole inbox was read and has no items.
func (in Inbox) IsEmpty() bool {
	return len(in.requests)+in.skipped+len(in.Reviews)+len(in.Policy)+len(in.Unread) == 0
}

// Requests returns summaries of the requests in the inbox, for display on a web page.
func (in Inbox) Requests(c *cli.Connection) SummaryList {
	l := SummaryList{Skipped: in.skipped}
	for _, r := range in.requests {
		l.Summaries = append(l.Summaries, requestview.Summarise(c, r))
	}
	return l.sorted()
}

func (in Inbox) items(now statement.Time) (items []InboxItem) {
	for _, r := range in.requests {
		items = append(items, requestItem(r, now))
	}
	return slices.Concat(items, in.Reviews, in.Policy)
}

func requestItem(r client.Request, now statement.Time) InboxItem {
	notes := requestview.Notes(r, now, cli.RoughDuration)
	item := InboxItem{
		Key: string(r.ID()), json: newRequestJSON(r, now), at: r.Created, tone: roleCell(r).Tone,
		reason: r.Reason, notes: notes,
		Row: []string{cli.ShortID(r.ID()), string(r.Person), string(r.Role), cli.Scope(r.Hosts, r.Labels),
			r.Duration.Text(), cli.Ago(r.Created, now),
			strings.Join(append(slices.Clone(notes), listedReason(r)), ": ")},
		Next: "to decide, run: pim-ssh approve ID, or pim-ssh deny ID --why …",
	}
	if r.IsCommand() {
		// The reason cannot imitate the column FOR.
		item.Row[slices.Index(inboxHeader, "FOR")] = "command"
		item.reason = "see below"
		item.command = term.Card{Title: item.Row[0] + ": " + requestview.NewSentence(r, now).String(),
			Fields: []term.Field{requestview.CommandField(r.Command.Text), {Label: "why", Lines: []string{r.Reason}, Quoted: true}}}
		if input := r.Command.Input; input != "" {
			item.command = item.command.With([]term.Field{term.NewField("with", summary.InputSize(input)+", shown by approve and show")})
		}
	}
	return item
}

// ReviewItems returns the emergency grants and the break-glass and console sessions that are waiting for the user's
// review.
func ReviewItems(ctx context.Context, c *cli.Connection) ([]InboxItem, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	reviews, err := brokers.Reviews(ctx)
	if err != nil {
		return nil, err
	}

	now := c.Clock()
	doc := c.Policy()
	var items []InboxItem
	reviews = slices.DeleteFunc(reviews, func(r broker.Review) bool { return !fsm.MayReview(doc, r, c.Person()) })
	held := map[broker.GrantID]api.RequestView{}
	if len(reviews) > 0 {
		views, _ := brokers.UnreviewedRequests(ctx) // Ignore the error: a review whose request is missing is shown as unverified.
		for _, view := range views {
			held[view.Dossier.Stem().Grant()] = view
		}
	}
	for _, review := range reviews {
		items = append(items, reviewItem(ctx, c, review, held[review.Grant]))
	}

	breakglass, invalid, err := hostview.BreakglassSessions(ctx, c)
	if invalid > 0 {
		err = fmt.Errorf("%s failed verification", text.Count(invalid, "break-glass or console session"))
	}
	for _, session := range breakglass {
		if session.MayReview(doc, c.Person()) {
			items = append(items, InboxItem{Key: session.Key(), json: session.JSON(), Row: session.InboxRow(now),
				Next: reviewHint, isEarly: session.IsOpen(doc, now)})
		}
	}
	return items, err
}

// reviewItem returns the inbox item for a grant that needs review. It takes the user, role and reason from the signed
// request. If the brokers no longer have that request, it shows what they report, and marks the reason as unverified.
func reviewItem(ctx context.Context, c *cli.Connection, review broker.Review, held api.RequestView) InboxItem {
	hosts := ""
	reason := review.Reason + cli.Unverified
	isEarly := false
	if r, err := c.VerifyViewContext(ctx, held); err == nil {
		review.Person = r.Person
		review.Role = r.Role
		review.Reason = r.Reason
		hosts = cli.Scope(r.Hosts, r.Labels)
		reason = r.Reason
		isEarly = requestview.IsOpen(r, c.Clock())
	}
	if review.Alert != "" {
		reason = "alert " + string(review.Alert) + "; " + reason
	}

	return InboxItem{
		Key: string(review.Grant), json: reviewJSON{review.Grant, review.Person, review.Role, review.At,
			review.Reason},
		Row: []string{cli.ShortID(review.Grant), string(review.Person), string(review.Role), hosts, "review",
			cli.Ago(review.At, c.Clock()), reason},
		Next: reviewHint, isEarly: isEarly, at: review.At, tone: requestview.RoleTone(c.Policy().Roles[review.Role]),
		reason: reason,
		addDetails: func(item *InboxItem) {
			activity := reader.NewReports(c.Client).OfID(review.Grant).ReadActivity(ctx)
			item.notes = cli.NonEmpty(summary.UnknownCommands(activity.Reports))
			item.Row[slices.Index(inboxHeader, "WHY")] = strings.Join(append(item.notes, reason), ": ")
		},
	}
}

// renewalItems returns users' requests to the stewards to extend their eligibility.
func renewalItems(ctx context.Context, c *cli.Connection) ([]InboxItem, error) {
	renewals, err := c.Read(ctx, (*api.Client).Renewals)
	var items []InboxItem
	for _, r := range renewals {
		items = append(items, InboxItem{
			Key:  fmt.Sprintf("renewal %s %s %d", r.Person, r.Role, r.Until),
			json: renewalJSON{r.Role, r.Person, r.Until, r.At, r.Reason},
			at:   r.At,
			Row: []string{"renewal", string(r.Person), string(r.Role), "", "until " + r.Until.String(),
				cli.Ago(r.At, c.Clock()), r.Reason + cli.Unverified},
			Next: "to renew an eligibility, run pim-ssh policy edit",
		})
	}
	return items, err
}

// proposalJSON is what `inbox -o json` prints for a policy revision that waits for the steward's signature.
type proposalJSON struct {
	Revision uint64                `json:"revision"`
	Hash     statement.Hash        `json:"hash"`
	Person   statement.Person      `json:"person"`
	Signers  []statement.Person    `json:"signers"`
	Needed   int                   `json:"needed"`
	At       statement.Time        `json:"at"`
	Until    statement.Time        `json:"until"`
	Changes  []string              `json:"changes"`
	Effects  hostview.LabelEffects `json:"label_effects,omitzero"`
}

// proposalItems returns an inbox item for the proposed policy revision, if there is one that this steward has not
// signed yet.
func proposalItems(ctx context.Context, c *cli.Connection) ([]InboxItem, error) {
	p, err := c.Proposal(ctx)
	if p == nil || slices.Contains(p.Signed.Stewards, c.Person()) {
		return nil, err
	}

	hash := p.Proof.Hash()
	changes := policyfile.Difference(c.Policy(), p.Next)
	shown := proposalJSON{Revision: p.Next.Revision, Hash: hash, Person: p.By, Signers: p.Signed.Stewards,
		Needed: p.Signed.Threshold, At: p.At, Until: p.Until, Changes: changes}
	what := text.Count(len(changes), "change")
	if hostview.ChangesLabels(c.Policy(), p.Next) {
		what += ", including labels of hosts"
	}

	return []InboxItem{{
		Key:  "revision " + hash.String(),
		json: shown,
		at:   p.At,
		Row: []string{fmt.Sprintf("revision %d", p.Next.Revision), string(p.By), "", "", "signature",
			cli.Ago(p.At, c.Clock()),
			fmt.Sprintf("%s; %d of %d stewards have signed", what, len(p.Signed.Stewards), p.Signed.Threshold)},
		Next: "to read and sign the revision, run: pim-ssh policy approve; to reject it: pim-ssh policy decline --why …",
		addDetails: func(item *InboxItem) {
			shown.Effects = hostview.ReadLabelEffects(ctx, c, c.Policy(), p.Next)
			item.json = shown
			for _, field := range shown.Effects.Fields() {
				item.notes = append(item.notes, field.Lines...)
			}
		},
	}}, err
}
