package reader

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Grant is a grant or a break-glass or console session, with the verdict on it.
type Grant struct {
	*summary.Access `json:",embed"`
	Verdict         verdict.Verdict `json:"verdict"` // includes the reasons about the log itself
}

// Answer is what a selection found, with the verdict on all of it.
type Answer struct {
	Grants     []Grant // oldest first
	Unenforced []Unenforced
	Verdict    verdict.Verdict
}

// Answer returns the same grants and sessions as the Grants method, each with a verdict. It checks each grant against
// its signed request, approvals, end and review. It checks each host report against the host's enrolment and signature.
// It does not fetch recordings. If the keep function is not nil, it filters the result.
func (s *Selection) Answer(ctx context.Context, keep func([]*summary.Access) []*summary.Access) (Answer, error) {
	defer s.showProgress("verifying the hosts' reports")()
	all, err := s.Grants()
	if err != nil {
		return Answer{}, err
	}
	found := all
	if keep != nil {
		found = keep(all)
	}

	x, err := s.newGatherer(ctx, hostsOf(slices.Concat(all, s.endedEarly))...)
	var own map[*summary.Access]verdict.Verdict
	if err == nil {
		own, err = x.verifyAccesses(all)
	}
	// If verifying needs an archive that cannot be read, still return the grants, with an incomplete verdict.
	if err := s.logs.tolerateArchive(err); err != nil {
		return Answer{}, err
	}

	gaps, err := x.gaps()
	if err != nil {
		return Answer{}, err
	}
	period, err := x.periodVerdict(gaps)

	a := Answer{Unenforced: gaps.unenforced}
	var reasons []verdict.Reason
	for _, one := range found {
		v, isJudged := own[one]
		if !isJudged {
			v = verdict.Of()
		}
		if !isJudged || v.State == verdict.Failed {
			one.DistrustMFA()
		}
		a.Grants = append(a.Grants, Grant{one, s.logs.Verdict().And(v)})
		reasons = append(reasons, v.Reasons...)
		delete(own, one)
	}

	for _, dropped := range all {
		// If a grant or session failed verification, say so even if the filter excluded it. Someone may have altered it
		// precisely to evade the filter.
		if own[dropped].State == verdict.Failed {
			reasons = append(reasons, own[dropped].Reasons...)
		}
	}
	a.Verdict = Join(period, verdict.Of(reasons...))
	return a, err
}

// hostsOf returns the hosts that grants and sessions name. It returns nil if it is better to fetch every host, because
// there are many, or a grant selects its hosts by label.
func hostsOf(accesses []*summary.Access) []statement.HostName {
	hosts := []statement.HostName{}
	for _, a := range accesses {
		hosts = append(hosts, a.Hosts...)
		if len(a.Labels) > 0 || len(hosts) > ManyHosts {
			return nil
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts) // not SortedSet, which would return nil for no hosts
}

// Join combines the verdict on a period with the verdict on its grants, like Verdict.And, but without duplicate
// reasons. For example, both may mention the same gap in a host's reports. Join then keeps the version that names the
// grant.
func Join(period, grants verdict.Verdict) verdict.Verdict {
	key := func(r verdict.Reason) verdict.Reason {
		if r.Host != "" && r.Until != 0 {
			return verdict.Reason{Host: r.Host, Code: r.Code, Until: r.Until}
		}
		return r
	}
	isShared := map[verdict.Reason]bool{}
	for _, r := range grants.Reasons {
		isShared[key(r)] = true
	}
	period.Reasons = lists.Drop(period.Reasons, func(r verdict.Reason) bool { return isShared[key(r)] })
	return period.And(grants)
}

// verifyAccesses verifies each of the given grants and sessions, and returns their verdicts.
func (x *gatherer) verifyAccesses(accesses []*summary.Access) (map[*summary.Access]verdict.Verdict, error) {
	verdicts := map[*summary.Access]verdict.Verdict{}
	for _, group := range groupsOf(accesses, cmp.Or(x.auditLog.groupReports, groupReports)) {
		// Search for extensions of these grants only after the queried period. The query itself has found the earlier
		// extensions, because they have the same user and role as the grants that they extend.
		searched := cmp.Or(x.auditLog.Until, math.MaxInt64)
		if x.auditLog.ID != "" {
			searched = group[0].From
		}
		g, err := x.begin(group, accesses, searched)
		if err != nil {
			return verdicts, err
		}
		in, err := g.finish()
		if err != nil {
			return verdicts, err
		}

		log := accesscheck.NewLog(in)
		for _, a := range group {
			if a.Kind == summary.Ungranted {
				if verdicts[a], err = g.verifyUngranted(log.Trust(), a); err != nil {
					return verdicts, err
				}
				continue
			}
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

// openAccess verifies a grant or session. Normally, a grant that is still running on a host can be shown as "verified
// so far". A revoked or returned grant is never shown that way, because it should no longer be running anywhere.
func openAccess(log *accesscheck.Log, a *summary.Access, listed []accesscheck.Listed) *accesscheck.Access {
	proven := log.Open(a.ID, listed)
	if a.State == string(broker.PhaseRevoked) || a.State == string(broker.PhaseReturned) {
		proven.VerifiedUpTo = nil
	}
	return proven
}

func isActivity(r statement.Report) bool {
	return r.What == statement.SessionOpened || r.What == statement.CommandRan
}

// checkEndedEarly checks the grants that were revoked or returned before the queried period. A host that never heard of
// the end may still have accepted such a grant during the period. It returns a reason for an incomplete verdict for
// each host where that cannot be ruled out.
func (x *gatherer) checkEndedEarly() (found []verdict.Reason, err error) {
	verdicts, err := x.verifyAccesses(x.auditLog.endedEarly)
	for _, a := range x.auditLog.endedEarly {
		for _, r := range verdicts[a].Reasons {
			isMissing := r.Host != "" && (r.Code == hostverify.Running || r.Code == hostverify.ReportsMissing)
			if isMissing && (r.Until == 0 || r.Until >= x.auditLog.Since) {
				r.Text += fmt.Sprintf("; the grant was %s at %s, but may be usable there until %s", a.State, a.EndedAt, a.Until)
				found = append(found, r)
			}
		}
	}
	return found, err
}

// periodVerdict returns the part of a query's verdict that is not about any grant or session in the result. It covers
// the log's integrity, gaps in the log, and grants that were ended before the period but may still have been in use.
func (x *gatherer) periodVerdict(gaps Gaps) (verdict.Verdict, error) {
	logs := x.auditLog.logs
	unconfirmed, err := x.checkEndedEarly()
	err = logs.tolerateArchive(err)
	return logs.Verdict().And(Join(verdict.Of(gaps.Reasons...), verdict.Of(unconfirmed...))), err
}
