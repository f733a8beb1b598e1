package reader

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// This file is the only place that finds gaps: events that may be missing from the audit log in a period. findGaps is
// not given the query's user or role, so that no filter can turn off one of its checks. Gaps that cannot affect the
// query's result are dropped afterwards.

// Gaps is what the audit log may lack in a period.
type Gaps struct {
	Reasons []verdict.Reason // a reason without a host is a gap in the whole log

	logged map[broker.Stem]bool // the grants that the log does have
}

// gaps returns the gaps in the audit log that could hide a grant or session that matches the query. Call it after
// Selection.Grants.
func (x *gatherer) gaps() (Gaps, error) {
	s := x.auditLog
	if s.ID != "" { // a query by ID matches only one row, whose own verdict already covers its hosts' reports
		uncovered, err := s.checkCovered()
		return Gaps{Reasons: uncovered}, err
	}

	found, err := s.ask(summary.Question{Since: s.Since, Until: s.Until, Host: s.Host}).findGaps(x.members)
	if err != nil {
		return found, s.logs.tolerateArchive(err)
	}
	unreachable := x.outOfReach(found.Reasons)
	found.Reasons = slices.DeleteFunc(found.Reasons, func(gap verdict.Reason) bool {
		// Drop the gaps on hosts where the policy allows no matching access. Keep GrantMissing gaps even there, because
		// a grant that was never logged may not have followed the policy.
		return unreachable[gap.Host] && gap.Code != GrantMissing
	})
	return found, nil
}

// findGaps returns every gap in the selection's period.
func (s *Selection) findGaps(members *membership) (Gaps, error) {
	if s.missing == nil || s.missing.Question != s.Question {
		s.NoCommands = true // the grants themselves are not needed
		if _, err := s.Grants(); err != nil {
			return Gaps{}, err
		}
	}

	ofLog, errLog := s.LogGaps()
	hosts, errHosts := s.checkHosts(members)
	found := Gaps{Reasons: slices.Concat(ofLog, hosts, s.missing.found), logged: s.missing.grants}
	return found, cmp.Or(errLog, errHosts)
}

// LogGaps returns the period's gaps that affect the whole log. It does not check the hosts' reports.
func (s *Selection) LogGaps() ([]verdict.Reason, error) {
	uncovered, errCovered := s.checkCovered()
	restores, err := s.restores()
	return append(uncovered, restores...), cmp.Or(errCovered, err)
}

// checkCovered returns a reason if the log cannot cover the period. That is so if the period is in the future, or if
// the log is a copy whose last event is earlier than the period's start or end. Otherwise, a period that is not over
// yet is taken to end where the log does.
func (s *Selection) checkCovered() ([]verdict.Reason, error) {
	uncovered := func(from statement.Time, format string, args ...any) []verdict.Reason {
		return []verdict.Reason{{State: verdict.Incomplete, Code: PeriodNotCovered, From: from, Until: s.Until, Text: fmt.Sprintf(format, args...)}}
	}
	if s.Since > s.now {
		return uncovered(s.Since, "the period begins in the future, at %s, so the audit log cannot cover it yet", s.Since), nil
	}

	needed := s.Since
	if s.Until != 0 && s.Until <= s.now {
		needed = s.Until - 1
	}
	if isCopy := s.log.index == nil; !isCopy || needed == 0 || s.auditLog.Head.Size == 0 {
		return nil, nil
	}

	last, err := s.event(s.auditLog.Head.Size - 1)
	if err != nil || last.Head().At >= needed {
		return nil, err
	}
	return uncovered(max(s.Since, last.Head().At), "the copy %s has no events after %s, so it may not cover the period",
		s.log.Name, last.Head().At), nil
}

// restores returns a gap for each restore from backup that affects the period. The gap runs from the end of the backup
// to the restore. Every restore counts, because nothing would reveal a lost request, block or unused grant. Only lost
// host reports can be detected.
func (s *Selection) restores() (found []verdict.Reason, _ error) {
	first, err := s.firstAt(s.Since, 0)
	if err != nil {
		return nil, err
	}
	restores, err := s.restoresFrom(first)
	for _, restore := range restores {
		if from := s.lastKeptBy(restore); s.Overlaps(from, restore.At) {
			found = append(found, restoreGap(from, restore.At))
		}
	}
	return found, err
}

func restoreGap(from, until statement.Time) verdict.Reason {
	return verdict.Reason{State: verdict.Incomplete, Code: Restored, From: from, Until: until,
		Text: "the brokers were restored from a backup, so events may be missing"}
}

// mayHaveLost reports whether a restore may have lost a grant that was used at all the given times. A host that has not
// heard of the restore accepts such a grant until its window ends. If only an unreadable archive could tell, the answer
// is yes.
func (s *Selection) mayHaveLost(used []statement.Time) (bool, error) {
	since := slices.Max(used).Add(-policy.MaxWindow - hostverify.Slack)
	until := slices.Min(used).Add(hostverify.Slack)
	restores, err := s.ask(summary.Question{Since: since, Until: until}).restores()
	return len(restores) > 0 || err != nil, s.logs.tolerateArchive(err)
}

// Covered returns the query with its period reduced to the part that the answer covers. A period that is not over yet
// is cut off at the current time or, for a copy of the log, at the last event.
func (s *Selection) Covered() summary.Question {
	q := s.Question
	if q.Since > s.now || (q.Until != 0 && q.Until <= s.now) {
		return q
	}
	q.Until = min(q.Until, s.now)
	if isCopy := s.log.index == nil; isCopy && s.auditLog.Head.Size > 0 {
		// The error can be ignored here, because the query itself fails with it too.
		if last, err := s.event(s.auditLog.Head.Size - 1); err == nil {
			q.Until = max(q.Since, last.Head().At)
		}
	}
	return q
}

// lastKeptBy returns the time of the last event before a restore, or zero if it cannot be read. It skips events that are
// dated after the restore, because the brokers' clocks were wrong then.
func (s *Selection) lastKeptBy(restore event.Header) statement.Time {
	for index := restore.Index; index > 0; index-- {
		e, err := s.event(index - 1)
		if err != nil {
			break
		}
		if e.Head().At <= restore.At {
			return e.Head().At
		}
	}
	return 0
}

// checkHosts finds the reports that are missing from each host's numbered series, and the hosts that may still hold
// reports from the period.
func (s *Selection) checkHosts(members *membership) (found []verdict.Reason, _ error) {
	end := min(cmp.Or(s.Until, s.now), s.now)
	if err := members.readAll(); err != nil || s.Since > end {
		return found, err
	}
	if s.statuses.err != nil {
		s.logs.config.Warn("cannot ask the brokers which hosts are connected: %s", s.statuses.err)
	}

	var all []*machine
	for _, host := range slices.Sorted(maps.Keys(members.events)) {
		if s.Host == "" || host == s.Host {
			all = append(all, machinesIn(host, members.all.Machines[host], s.Since, end)...)
		}
	}

	if err := s.readReports(all, end, false); err != nil {
		return found, err
	}
	unrooted := slices.DeleteFunc(slices.Clone(all), func(m *machine) bool { return !m.isUnrooted })
	if err := s.readReports(unrooted, end, true); err != nil {
		return found, err
	}

	for _, m := range all {
		m.lastTally = members.tallies[m.Identity]
		found = append(found, m.gaps...)
		found = append(found, s.checkTail(m, end)...)
	}
	return found, nil
}

// outOfReach returns the hosts whose gaps cannot affect the answer, because no policy revision since the earliest gap
// gave the question's user and role access to them.
func (x *gatherer) outOfReach(gaps []verdict.Reason) map[statement.HostName]bool {
	s := x.auditLog
	hosts := map[statement.HostName]bool{}
	since := s.now
	for _, gap := range gaps {
		if gap.Host != "" {
			hosts[gap.Host] = true
			since = min(since, gap.From)
		}
	}

	oldest := max(1, x.members.all.RevisionAt(since-1))
	for revision := s.chain.Ref().Revision; revision >= oldest && len(hosts) > 0; revision-- {
		doc := s.chain.Until(revision).Current()
		for _, reach := range reachOf(s.Question, doc) {
			maps.DeleteFunc(hosts, func(host statement.HostName, _ bool) bool {
				return slices.ContainsFunc(x.members.all.Machines[host], func(t hostverify.Term) bool {
					return reach.Selects(host, doc.LabelsOf(host, t.Token.Pool, t.Token.Labels))
				})
			})
		}
	}
	return hosts
}

// reachOf returns the hosts on which a revision allows access that matches a question.
func reachOf(q summary.Question, doc *policy.Document) (reach []policy.Selector) {
	_, isCustodian := doc.Custodians()[policy.CustodianName(q.Person)]
	if q.Role == "" && (q.Person == "" || isCustodian) { // break-glass works on every host
		return []policy.Selector{{Any: true}}
	}

	mayHaveAnyRole := q.Person == "" || len(doc.Issuers) > 0 // only the identity provider knows a user's SSO groups
	for name, role := range doc.Roles {
		if cmp.Or(q.Role, name) == name && (mayHaveAnyRole || doc.Eligible(q.Person, name)) {
			reach = append(reach, role.Hosts)
		}
	}
	return reach
}
