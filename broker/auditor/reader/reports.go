package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Reason codes for users who cannot read the audit log, and so depend on the reports that one broker returns.
const (
	// The reports came from a single broker instead of from the audit log, so some could have been left out.
	LogNotRead       verdict.Code = "log-not-read"
	ReportUnverified verdict.Code = "report-unverified" // a report is not signed by an enrolled host of the grant
	// The signed request and approvals could not be verified, so it is unknown what exactly was approved.
	GrantUnverified verdict.Code = "grant-unverified"
)

// activityTimeout limits how long fetch keeps asking a broker for pages of reports. The time restarts whenever a page
// has a new, valid report.
const activityTimeout = 20 * time.Second

// reportSource is the part of the broker's API that a grant's holder and approvers may call.
type reportSource interface {
	Activity(ctx context.Context, id broker.GrantID, after uint64) (api.Activity, error)
	ActivityWithoutEnds(ctx context.Context, id broker.GrantID, after uint64) (api.Activity, error)
	EarlyEnd(context.Context, broker.GrantID) (*api.EarlyEnd, error)
	UnconfirmedEnds(context.Context) ([]api.EarlyEnd, error)
}

// Reports reads what hosts reported about single grants, for users who may not read the audit log. It asks one broker,
// and returns only what a host of the grant has signed. It is not safe for concurrent use.
type Reports struct {
	client  *client.Client
	brokers reportSource                      // nil until it is needed
	hosts   map[statement.HostName]listedHost // the hosts that have been fetched so far

	findHosts func(context.Context, api.HostFilter) (client.FoundHosts, error)
}

// NewReports returns a Reports for use during one command or one web page. It caches the hosts that it fetches, and
// reuses them for all grants.
func NewReports(c *client.Client) *Reports {
	return &Reports{client: c, hosts: map[statement.HostName]listedHost{}, findHosts: c.FindHosts}
}

func (x *Reports) connect(ctx context.Context) error {
	if x.brokers != nil {
		return nil
	}
	brokers, err := x.client.API(ctx)
	if err == nil {
		x.brokers = brokers
	}
	return err
}

// GrantReports is what hosts have reported about one grant. Each read fetches only the reports that are new.
type GrantReports struct {
	*Reports
	id        broker.GrantID
	request   client.Request
	isClaimed bool // the grant is only the broker's claim; see UnverifiedGrant

	isProved bool // the prove method has run
	// The grant. Where its hosts or its end are uncertain, this has the most hosts and the latest end possible. It is
	// zero if nothing about the grant was verified.
	grant    broker.Grant
	revision uint64                      // the oldest policy revision under which the grant proof is valid
	covers   func(hostverify.Host) error // checks that a host could have honoured the grant
	unproved []verdict.Reason
	named    []statement.HostName // the hosts that the grant names or selects; cached by mustConfirm

	hasScope  bool     // fetchScope has already fetched the grant's hosts
	skipsEnds bool     // leave out the reports of the grant's end; see SkipEnds
	progress  Progress // may be nil

	after      uint64 // where the broker's last page began
	isArchived bool
	seen       map[statement.Hash]bool
	signed     []statement.Report
	refused    []verdict.Reason
	unverified map[statement.HostName]bool // hosts named by a report that failed verification
}

// Of returns the reports about the grant of a request that the client has verified.
func (x *Reports) Of(r client.Request) *GrantReports {
	g := x.OfID(r.GrantID())
	g.request = r
	return g
}

// OfID is like Reports.Of, for a grant whose signed request the brokers no longer hold. It accepts the reports of every
// enrolled host.
func (x *Reports) OfID(id broker.GrantID) *GrantReports {
	return &GrantReports{Reports: x, id: id, seen: map[statement.Hash]bool{}, unverified: map[statement.HostName]bool{}}
}

// prove verifies the grant's request and approvals, once, to find out which hosts the grant covered. It sets g.grant
// and g.covers.
func (g *GrantReports) prove(ctx context.Context) {
	if g.isProved {
		return
	}
	g.isProved = true

	r := g.request
	// Fetch the identity providers' keys. The error can be ignored, because ProveGrant fails if a key is missing.
	chain, _ := g.client.ChainFor(ctx, broker.SignInsOf(r.Dossier)...)
	proved, err := hostverify.ProveGrant(hostverify.Trust{Chain: chain}, r.Dossier)
	if err == nil {
		g.grant = proved.Body()
		g.covers = proved.CheckHost
		g.revision = proved.Chain().Ref().Revision
		return
	}

	// Verification failed, so fall back on r.Grant if it is set. The client may have verified that earlier, with a key
	// that the identity provider has since withdrawn.
	reason := g.reason(GrantUnverified, "", "cannot verify which hosts %s was approved for: %v", g.id, err)
	if r.Grant == nil {
		g.unproved = []verdict.Reason{reason}
		g.covers = func(h hostverify.Host) error {
			if len(r.Hosts) > 0 && !slices.Contains(r.Hosts, h.Name()) {
				return errors.New("the request does not name that host")
			}
			return nil
		}
		return
	}

	g.grant = *r.Grant
	if slices.ContainsFunc(r.Decisions, func(d client.Decision) bool { return d.Unverified != nil }) {
		// Assume that the grant has all the hosts and the full duration that were requested. An approver can grant
		// less, but we cannot rely on that here, because an unverified approval may be forged.
		g.grant.Hosts = r.Hosts
		g.grant.Labels = r.Labels
		g.grant.Until = max(g.grant.Until, g.grant.From.Add(r.Duration))
	}
	g.unproved = []verdict.Reason{reason}
	g.covers = g.checkHost
}

func (g *GrantReports) checkHost(h hostverify.Host) error {
	token := h.Token().Body()
	return hostverify.CheckHost(g.grant, broker.Host{Name: h.Name(), Labels: token.Labels, Admitted: token.AdmittedAt()})
}

func (g *GrantReports) reason(code verdict.Code, host statement.HostName, format string, args ...any) verdict.Reason {
	return verdict.Reason{State: verdict.Incomplete, Code: code, Grant: g.id, Host: host, Text: fmt.Sprintf(format, args...)}
}

// fetch reads and verifies the reports that have arrived since the last call. After an error, it keeps those it has.
func (g *GrantReports) fetch(ctx context.Context) error {
	if err := g.connect(ctx); err != nil {
		return err
	}

	for deadline := time.Now().Add(activityTimeout); ; {
		before := len(g.seen)
		page, err := g.fetchPage(ctx, deadline)
		if err == nil {
			err = g.addAll(ctx, page.Reports)
		}
		if err != nil {
			return err
		}

		g.isArchived = page.Archived
		if page.After <= g.after {
			return nil
		}
		g.after = page.After
		if len(g.seen) > before {
			deadline = time.Now().Add(activityTimeout)
		}
	}
}

func (g *GrantReports) fetchPage(ctx context.Context, deadline time.Time) (api.Activity, error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if g.skipsEnds {
		return g.brokers.ActivityWithoutEnds(ctx, g.id, g.after)
	}
	return g.brokers.Activity(ctx, g.id, g.after)
}

// SkipEnds makes ReadActivity leave out the hosts' reports that the grant has ended. There can be many, because every
// host sends one. ReadEnd needs those reports, so do not call ReadEnd after SkipEnds.
func (g *GrantReports) SkipEnds() { g.skipsEnds = true }

// ShowProgress advances a progress bar by each signed message that is checked from now on.
func (g *GrantReports) ShowProgress(p Progress) { g.progress = p }

// shownReport is a host's report that a broker has returned, together with the result of verifying it.
type shownReport struct {
	proof  statement.Proof
	host   statement.HostName
	report hostverify.Report
	err    error
}

// addAll verifies the new reports of a page on all processors, and adds them in order.
func (g *GrantReports) addAll(ctx context.Context, proofs []statement.Proof) error {
	var shown []*shownReport
	byHost := map[statement.HostName][]*shownReport{}
	for _, proof := range proofs {
		if g.seen[proof.Hash()] {
			continue
		}
		if claim := summary.Body[statement.Report](proof); claim.Grant == string(g.id) && (!g.skipsEnds || claim.What != statement.GrantEnded) {
			one := &shownReport{proof: proof, host: claim.Host}
			shown = append(shown, one)
			byHost[one.host] = append(byHost[one.host], one)
		}
	}

	if len(proofs) > 0 {
		g.prove(ctx)
	}
	if err := g.fetchReporters(ctx, lists.SortedKeys(byHost)); err != nil {
		return err
	}

	trust := hostverify.Trust{Chain: g.client.Chain()}
	var verifying errgroup.Group
	verifying.SetLimit(runtime.GOMAXPROCS(0))
	for name, reports := range byHost {
		verifying.Go(func() error {
			g.verifyFrom(trust, name, reports)
			return nil
		})
	}
	_ = verifying.Wait() // errors are stored in the individual reports

	for _, one := range shown {
		g.add(one)
	}
	if g.progress != nil {
		g.progress.Add(len(shown))
	}
	return nil
}

// verifyFrom checks that a host signed the reports, and that the grant covers that host. It stores the results in the
// reports, and modifies nothing else.
func (g *GrantReports) verifyFrom(trust hostverify.Trust, name statement.HostName, reports []*shownReport) {
	host, unknown := g.host(trust, name)
	for _, one := range reports {
		if one.err = unknown; one.err == nil {
			one.report, one.err = host.Report(one.proof)
		}
		if one.err != nil && unknown == nil && g.grant.Asked <= host.Enrolment().Created {
			one.report, one.err = host.Former().Report(one.proof)
		}
		if one.err == nil {
			one.err = g.covers(host)
		}
	}
}

// add stores a report that passed verification. For a report that failed, it stores the error instead, but only the
// first error for each host.
func (g *GrantReports) add(r *shownReport) {
	switch hash := r.proof.Hash(); {
	case g.seen[hash]:
	case r.err == nil:
		g.seen[hash] = true
		for _, one := range r.report.Body().Each() {
			g.signed = append(g.signed, one)
		}
	case !g.unverified[r.host]:
		g.unverified[r.host] = true
		g.refused = append(g.refused, g.reason(ReportUnverified, r.host, "a report from %s: %v", r.host, r.err))
	}
}

// Activity holds the hosts' reports about one grant. They were fetched from a single broker, and their signatures have
// been verified.
type Activity struct {
	Reports []statement.Report // oldest first, with batches unpacked

	// The verdict is never better than "incomplete" (LogNotRead), because the broker could have left out reports.
	// Sequence numbers would not reveal that here, since a host uses one sequence for all grants. Only reading the
	// whole audit log would.
	Verdict verdict.Verdict
}

// ReadActivity returns what the grant's hosts have reported. It returns no error: if some reports could not be read,
// the result's verdict says so.
func (g *GrantReports) ReadActivity(ctx context.Context) Activity {
	err := g.fetch(ctx)
	reasons := slices.Concat(g.unproved, g.refused)
	if err != nil {
		reasons = append(reasons, g.reason(hostverify.ReportsMissing, "", "%v", err))
	}
	if g.isArchived {
		reasons = append(reasons, g.reason(EventsNotChecked, "", "the oldest may have been archived"))
	}
	reasons = append(reasons, g.reason(LogNotRead, "", logNotReadText))
	byTime := func(a, b statement.Report) int { return cmp.Compare(a.At, b.At) }
	return Activity{slices.SortedStableFunc(slices.Values(g.signed), byTime), verdict.Of(reasons...)}
}

const logNotReadText = "a broker could have left out reports; only an auditor can check that"

// Earlier describes what the requester of a pending request did under earlier grants of the same role. As with
// Activity, its verdict is never "verified", because a broker could have left out reports.
type Earlier struct {
	client.Earlier `json:",embed"`
	Verdict        verdict.Verdict `json:"verdict"`
}

// ReadEarlier returns what the requester did under their earlier grants, for display to an approver. The error is of
// kind broker.Missing if the brokers do not let this user see that history.
func (x *Reports) ReadEarlier(ctx context.Context, r client.Request) (Earlier, error) {
	found, err := x.client.Earlier(ctx, r)
	if err != nil {
		return Earlier{}, err
	}

	var reasons []verdict.Reason
	for _, earlier := range found.Grants {
		g := x.OfID(earlier.ID)
		if earlier.Unverified != "" {
			reasons = append(reasons, g.reason(GrantUnverified, "", "cannot verify %s: %s", g.id, earlier.Unverified))
		} else if slices.ContainsFunc(earlier.Reports, func(r client.EarlierReport) bool { return !r.Verified }) {
			reasons = append(reasons, g.reason(ReportUnverified, "", "some reports about %s are unverified", g.id))
		}
	}
	reasons = append(reasons, verdict.Reason{State: verdict.Incomplete, Code: LogNotRead, Text: logNotReadText})
	return Earlier{found, verdict.Of(reasons...)}, nil
}
