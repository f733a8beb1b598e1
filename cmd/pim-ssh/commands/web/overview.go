package web

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/readiness"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// overviewPage answers "is everything all right?".
type overviewPage struct {
	At              statement.Time // when the oldest data on the page was read
	Concerns        []link         // what needs attention, the most urgent first
	IsUrgent        bool
	Unchecked       map[string]string
	Waiting, Grants few[requestview.Summary]
	Unconfirmed     few[unconfirmedEnd]
	Critical        few[alertGroup]
	Policy          few[requestflow.InboxItem]
	Unread          []string // a warning for each part of the inbox that could not be read
	NotReady        few[hostRow]
	Sees            string
	MayRequest      bool

	Missing int             // how many of the essential checks of "pim-ssh doctor" fail
	Awaited map[string]bool // the names of the page's sections, such as "hosts", that are still loading
}

func (s *server) readOverview(ctx context.Context, c *cli.Connection, _ url.Values) (content, error) {
	now, err := s.situation.get(ctx, c)
	if err != nil {
		return content{}, err
	}

	p := overviewPage{At: now.At, Unchecked: maps.Clone(now.Unchecked), Sees: visibleGrants(c), MayRequest: whyCannotRequest(c) == "",
		Waiting: fewOf(now.Waiting.Summaries, "inbox"), Grants: fewOf(activeByRisk(now.Grants.Summaries), "access"),
		Unconfirmed: fewOf(now.Unconfirmed, "access"), Policy: fewOf(now.Inbox.Policy, "inbox"), Unread: now.Inbox.Unread,
		Awaited: map[string]bool{}}

	ctx, cancel := context.WithTimeout(ctx, briefly)
	defer cancel()
	var ready fleetReadiness
	if c.Oversees() {
		ready = slowPart(ctx, c, &p, "hosts", s.readiness)
		p.Missing = slowPart(ctx, c, &p, "the set-up", s.doctor)
		hostview.WarnOfBreakglass(c, ready.breakglass)
	}

	p.NotReady = fewOf(ready.notReady, "hosts?state=not+ready")
	p.At = min(p.At, cmp.Or(ready.at, p.At))
	p.addConcerns(c, now, ready)
	return content{"Overview", "overview", p}, nil
}

// slowPart returns the data for a section of the overview that is slow to load, from the cache k. If the data is not
// ready when ctx ends, it records the section's name in p.Awaited. If loading failed, it records the error in
// p.Unchecked. In both cases it returns the zero value.
func slowPart[T any](ctx context.Context, c *cli.Connection, p *overviewPage, name string, k *cache[T]) (none T) {
	switch r, isRecent := k.peekUntil(ctx); {
	case !isRecent:
		p.Awaited[name] = true
	case r.err != nil:
		p.Unchecked[name] = r.err.Error()
	default:
		c.Term.WarnEach(r.warnings)
		return r.value
	}
	return none
}

func (p *overviewPage) addConcerns(c *cli.Connection, now situation, ready fleetReadiness) {
	concern := func(n int, noun, rest, to string) {
		if n > 0 {
			p.Concerns = append(p.Concerns, link{text.Count(n, noun) + rest, to})
		}
	}

	critical := lists.Keep(now.Alerts, func(a alertRow) bool { return a.Severity == policy.Critical })
	p.Critical = fewOf(groupAlerts(critical), "alerts?severity=critical")
	skipped := now.Grants.Skipped + now.Waiting.Skipped
	p.IsUrgent = len(critical)+skipped+len(ready.breakglass) > 0

	concern(len(critical), "critical alert", "", p.Critical.Link)
	concern(skipped, "request", " that failed verification", "#notes")
	concern(len(ready.breakglass), "break-glass or console session", " not reviewed", "#notes")
	concern(len(lists.Keep(now.Grants.Summaries, func(s requestview.Summary) bool { return s.Status == requestview.Unverified })),
		"unverified grant", "", "access")
	concern(len(now.Unconfirmed), "unconfirmed revocation", "", "access")
	concern(len(ready.notReady), "host", " not ready", p.NotReady.Link)
	concern(len(now.Waiting.Summaries), "request", " to decide", "inbox")
	concern(p.Policy.Total, "policy task", "", "inbox")
	concern(now.Inbox.DueReviews(), "review", " to do", "reviews")
	concern(len(now.Alerts)-len(critical), "non-critical alert", "", "alerts")
	if a := c.Announced(); a != nil && c.Oversees() {
		p.Concerns = append(p.Concerns, link{fmt.Sprintf("policy revision %d is about to take effect", a.Revision), "revision"})
	}
}

// readDoctor runs the checks of "pim-ssh doctor" on the deployment's setup, and returns how many of the essential ones
// fail.
func readDoctor(ctx context.Context, c *cli.Connection) (int, error) {
	return len(lists.Keep(readiness.RunChecks(ctx, c), func(r readiness.Result) bool { return r.Essential && !r.IsInPlace() })), nil
}

// activeByRisk leaves out the grants that have not started, and puts the riskiest first.
func activeByRisk(all []requestview.Summary) []requestview.Summary {
	active := lists.Keep(all, func(s requestview.Summary) bool { return s.Status != requestview.Scheduled })
	slices.SortStableFunc(active, func(a, b requestview.Summary) int { return b.Risk.Level.Rank() - a.Risk.Level.Rank() })
	return active
}
