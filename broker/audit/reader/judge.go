package reader

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Grant is a grant or a break-glass or console session, with the verdict on it.
type Grant struct {
	*summary.Access `json:",embed"`
	Verdict         verdict.Verdict `json:"verdict"` // includes the reasons about the log itself
}

// Answer is what a selection found, with the verdict on all of it.
type Answer struct {
	Grants  []Grant // oldest first
	Verdict verdict.Verdict
}

// Answer returns what Grants does, and verifies it: each grant from its signed request, approvals, end and review, and
// what hosts reported from their enrolments and signatures. It does not fetch recordings.
// keep, if not nil, narrows the answer.
func (s *Selection) Answer(ctx context.Context, keep func([]*summary.Access) []*summary.Access) (Answer, error) {
	all, err := s.Grants()
	if err != nil {
		return Answer{}, err
	}
	found := all
	if keep != nil {
		found = keep(all)
	}
	progress := s.logs.config.Progress("verifying the hosts' reports", 0)
	defer progress.Done()
	x, err := s.newGatherer(ctx)
	var own map[*summary.Access]verdict.Verdict
	if err == nil {
		own, err = x.judge(all)
	}
	if errors.Is(err, ErrNeedsArchive) { // the list itself did not need it
		s.logs.incomplete(EventsNotChecked, "", "the hosts' reports were not checked: %v", err)
	} else if err != nil {
		return Answer{}, err
	}
	period, err := x.periodVerdict()
	var a Answer
	var reasons []verdict.Reason
	for _, one := range found {
		v, isJudged := own[one]
		if !isJudged {
			v = verdict.Of()
		}
		a.Grants, reasons = append(a.Grants, Grant{one, s.logs.Verdict().And(v)}), append(reasons, v.Reasons...)
	}
	a.Verdict = Join(period, verdict.Of(reasons...))
	return a, err
}

// Join is Verdict.And for two verdicts that may share reasons, such as a gap in a host's reports that concerns both the
// period and a grant. The reason that names the grant is kept.
func Join(period, grants verdict.Verdict) verdict.Verdict {
	period.Reasons = slices.DeleteFunc(slices.Clone(period.Reasons), func(r verdict.Reason) bool {
		return slices.ContainsFunc(grants.Reasons, func(other verdict.Reason) bool {
			return other == r || r.Host != "" && r.Host == other.Host && r.Code == other.Code && r.Until != 0 && r.Until == other.Until
		})
	})
	return period.And(grants)
}

// judge returns the verdict on each of the accesses that the selection found. The grants share one pass over their hosts'
// reports. Each session has its own, because a host that was installed again uses the same ids again.
func (x *gatherer) judge(accesses []*summary.Access) (map[*summary.Access]verdict.Verdict, error) {
	verdicts, groups := map[*summary.Access]verdict.Verdict{}, [][]*summary.Access{nil}
	for _, a := range accesses {
		if a.Kind == summary.ByGrant {
			groups[0] = append(groups[0], a)
		} else {
			groups = append(groups, []*summary.Access{a})
		}
	}
	for _, group := range groups {
		if len(group) == 0 {
			continue
		}
		searched := cmp.Or(x.record.Until, math.MaxInt64) // an extension is for the same user and role, and later
		if x.record.ID != "" {
			searched = group[0].From
		}
		g, err := x.begin(group, searched)
		if err != nil {
			return verdicts, err
		}
		in, err := g.finish()
		if err != nil {
			return verdicts, err
		}
		log := verify.NewLog(in)
		for _, a := range group {
			proven := openAccess(log, a, nil)
			wrong, err := g.checkRow(log.Trust(), a, proven)
			if err != nil {
				return verdicts, err
			}
			verdicts[a] = proven.Verdict().And(verdict.Of(wrong...))
		}
	}
	return verdicts, nil
}

// openAccess verifies an access. A grant that was ended early should not be open anywhere, so it is never "verified so far".
func openAccess(log *verify.Log, a *summary.Access, listed []verify.Listed) *verify.Access {
	proven := log.Open(a.ID, listed)
	if a.State == string(broker.PhaseRevoked) || a.State == string(broker.PhaseReturned) {
		proven.VerifiedUpTo = nil
	}
	return proven
}

func isActivity(r statement.Report) bool {
	return r.What == statement.SessionOpened || r.What == statement.CommandRan
}
