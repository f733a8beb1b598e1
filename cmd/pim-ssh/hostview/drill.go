package hostview

import (
	"fmt"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// drill holds the sessions of one test of break-glass access. The sessions are reviewed together.
//
// The brokers decide which sessions belong to a drill, and the client cannot verify that. The client can verify who
// logged in and for how long, because each host signs those facts. If a host has since been removed, its sessions are
// shown as unverified.
type drill struct {
	breakglass []BreakglassSession // in audit log order
	// others holds the audit log indexes of the unreviewed sessions that are not part of this drill. The drill's review
	// must exclude them.
	others []uint64
}

// longestDrillLogin is an upper bound on how long pim-ssh breakglass drill stays logged in to a host.
const longestDrillLogin statement.Seconds = 5 * 60

// lasted returns the session's duration, up to now if it is still open.
func (e BreakglassSession) lasted(now statement.Time) statement.Seconds {
	if e.left.At != 0 {
		now = e.left.At
	}
	return now.Sub(e.entered.At)
}

// foldDrills combines the sessions of each drill into one BreakglassSession. A session that does not look like part of its drill,
// for example because it lasted too long, stays separate.
func foldDrills(all []BreakglassSession, now statement.Time) (folded []BreakglassSession) {
	drills := map[string]*drill{}
	for _, e := range all {
		d := drills[e.view.Drill]
		switch {
		case e.view.Drill == "" || e.view.More > 0 || e.lasted(now) > longestDrillLogin ||
			summary.BreakglassKind(e.entered) != summary.ByBreakglass,
			d != nil && !slices.Equal(e.custodians(), d.breakglass[0].custodians()):
			folded = append(folded, e)
		case d != nil:
			d.breakglass = append(d.breakglass, e)
		default:
			d = &drill{breakglass: []BreakglassSession{e}}
			drills[e.view.Drill] = d
			e.drill = d
			folded = append(folded, e)
		}
	}

	for _, d := range drills {
		for _, e := range all {
			if !slices.ContainsFunc(d.breakglass, func(own BreakglassSession) bool { return own.view.Index == e.view.Index }) {
				d.others = append(d.others, e.view.Index)
			}
		}
	}
	return folded
}

func (d *drill) ids() (ids []string) {
	for _, e := range d.breakglass {
		ids = append(ids, e.ID())
	}
	return ids
}

// unverified returns the IDs of the sessions whose reports cannot be verified, because the host has been removed or has
// left its pool.
func (d *drill) unverified() (ids []string) {
	for _, e := range d.breakglass {
		if e.unverified != nil {
			ids = append(ids, e.ID())
		}
	}
	return ids
}

func (d *drill) hosts() (names []statement.HostName) {
	for _, e := range d.breakglass {
		names = append(names, e.entered.Host)
	}
	return lists.SortedSet(names)
}

func (e BreakglassSession) drillCard(env *cli.Env) term.Card {
	now := env.Clock()
	breakglass := e.drill.breakglass
	longest := e
	for _, one := range breakglass {
		if one.lasted(now) >= longest.lasted(now) {
			longest = one
		}
	}

	logins := []string{fmt.Sprintf("%d, each signed by its host; for all IDs: pim-ssh show %s --json", len(breakglass), e.ID())}
	if ids := e.drill.unverified(); len(ids) > 0 {
		logins = append(logins, "except these, which no enrolled machine has signed"+cli.Unverified+": "+summary.Some(ids, ", "))
	}
	return term.Card{Title: "drill " + e.ID(), Fields: []term.Field{
		term.NewField("how", "break-glass, announced as a drill"+cli.Unverified),
		{Label: "who", Lines: e.credentials()},
		term.NewField("hosts", summary.Some(e.drill.hosts(), ", ")),
		{Label: "logins", Lines: logins},
		term.NewField("first", env.Time(e.view.At)),
		term.NewField("last", env.Time(breakglass[len(breakglass)-1].view.At)),
		term.NewField("longest", fmt.Sprintf("%d s, in %s", longest.lasted(now), longest.ID())),
		term.NewField("excluded", "failed hosts and other sessions are reviewed separately: pim-ssh inbox"),
	}}
}

// reviews returns the unsigned messages that mark a session or a drill as reviewed. The caller must fill in their Head
// and Reason fields. There is only one message, unless a drill is too large for a single statement.BreakglassSpan.
func (e BreakglassSession) reviews() []statement.Review {
	if e.drill == nil {
		return []statement.Review{{Entry: e.view.Report.Hash()}}
	}
	var all []statement.Review
	for rest := e.drill.breakglass; len(rest) > 0; {
		span := &statement.BreakglassSpan{First: rest[0].view.Index, Last: rest[0].view.Index}
		var reports []statement.Hash
		for ; len(rest) > 0 && len(reports) < statement.MaxSpanned; rest = rest[1:] {
			from, _ := slices.BinarySearch(e.drill.others, span.First)
			until, _ := slices.BinarySearch(e.drill.others, rest[0].view.Index)
			if until-from > statement.MaxListed {
				break
			}
			span.Last = rest[0].view.Index
			span.Except = e.drill.others[from:until]
			reports = append(reports, rest[0].view.Report.Hash())
		}
		all = append(all, statement.Review{Entry: statement.SumOfBreakglass(reports), Span: span})
	}
	return all
}

// ReportsHash returns a hash of the host reports that a review of this session or drill would cover. The web UI uses it to
// notice that a drill has gained another session since it was shown.
func (e BreakglassSession) ReportsHash() statement.Hash {
	var sums []statement.Hash
	for _, review := range e.reviews() {
		sums = append(sums, review.Entry)
	}
	return statement.SumOfBreakglass(sums)
}
