package reader

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// This file has all the checks for gaps, which are signs that the audit log may lack events from the queried period.
// The checks ignore the query's user and role, so that a filter cannot turn any of them off. Gaps that cannot affect
// the query's result are removed afterwards.

// Gaps is what the audit log may lack in a period.
type Gaps struct {
	Reasons []verdict.Reason // a reason without a host is a gap in the whole log

	logged     map[broker.Stem]bool // the grants that the log does have
	unenforced []Unenforced
}

// gaps returns the gaps in the audit log that could hide a grant or session that matches the query. Call it after
// Selection.Grants.
func (x *gatherer) gaps() (Gaps, error) {
	s := x.auditLog
	// A query by ID matches only one grant or session. Its own verdict already covers missing host reports, so do not
	// look for them here.
	if s.ID != "" {
		uncovered, err := s.checkCovered()
		return Gaps{Reasons: uncovered}, err
	}

	found, err := s.withQuery(summary.Question{Since: s.Since, Until: s.Until, Host: s.Host}).findGaps()
	if err != nil {
		return found, s.logs.tolerateArchive(err)
	}
	unreachable := x.outOfReach(found.Reasons)
	found.Reasons = slices.DeleteFunc(found.Reasons, func(gap verdict.Reason) bool {
		// Ignore a gap on a host to which the policy gave the queried user or role no access. But keep it if it is a
		// grant that the log may lack, because such a grant may not have followed the policy.
		return unreachable[gap.Host] && gap.Code != GrantMissing && gap.Code != Restored
	})
	return found, nil
}

// findGaps looks for all signs that the log lacks events from the queried period, such as restores and missing host
// reports.
func (s *Selection) findGaps() (Gaps, error) {
	if s.missing == nil || s.missing.Question != s.Question {
		s.NoCommands = true // Grants is called only to fill s.missing, so it need not collect the sudo commands.
		if _, err := s.Grants(); err != nil {
			return Gaps{}, err
		}
	}

	ofLog, errLog := s.LogGaps()
	found, errHosts := s.checkHosts()
	found.Reasons = slices.Concat(ofLog, found.Reasons, s.missing.found)
	found.logged = s.missing.grants
	return found, cmp.Or(errLog, errHosts)
}

// LogGaps returns the period's gaps that affect the whole log. It does not check the hosts' reports.
func (s *Selection) LogGaps() ([]verdict.Reason, error) {
	uncovered, errCovered := s.checkCovered()
	restores, err := s.restores()
	return append(uncovered, restores...), cmp.Or(errCovered, err)
}

// checkCovered returns a reason for an incomplete verdict in two cases. The first is that the queried period begins in
// the future. The second is that the log is a local copy whose last event is too early.
//
// A copy must reach the end of a past period. For a period that is not over yet, it need only reach the start.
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

// restores returns a gap for each restore from backup that affects the period. The gap runs from the backup's last
// event to the restore.
//
// Every restore counts as a gap, even if nothing seems to be missing. Lost host reports can be detected, but a lost
// request, key block or unused grant would leave no trace.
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

// mayHaveLost reports whether a restore from backup could explain why the log lacks a grant that was used at the given
// times. The use may even follow the restore, because a host that has not heard of the restore accepts the grant until
// it expires.
//
// It also returns true if finding out would require an archive that cannot be read.
func (s *Selection) mayHaveLost(used []statement.Time) (bool, error) {
	since := slices.Max(used).Add(-policy.MaxWindow - hostverify.Slack)
	until := slices.Min(used).Add(hostverify.Slack)
	restores, err := s.withQuery(summary.Question{Since: since, Until: until}).restores()
	return len(restores) > 0 || err != nil, s.logs.tolerateArchive(err)
}

// Covered returns the query, with its end time reduced to the time up to which results exist. An end in the future
// becomes the current time. For a local copy of the log, a period that is not over yet ends at the copy's last event
// instead.
func (s *Selection) Covered() summary.Question {
	q := s.Question
	if q.Since > s.now || (q.Until != 0 && q.Until <= s.now) {
		return q
	}
	q.Until = min(q.Until, s.now)
	if isCopy := s.log.index == nil; isCopy && s.auditLog.Head.Size > 0 {
		// Ignore a failure to read the last event, because running the query reports the same error.
		if last, err := s.event(s.auditLog.Head.Size - 1); err == nil {
			q.Until = max(q.Since, last.Head().At)
		}
	}
	return q
}

// firstAfterBackup returns the index of the first event that a restore wrote. That need not be the restore's own event:
// it first logs newer policy revisions again, and dates them after their delay.
func firstAfterBackup(restore *event.EpochBegun) uint64 {
	if backup, isStated := summary.Body[statement.Restore](restore.Proof).BackupEnd(); isStated {
		return min(restore.Index, backup.Events)
	}
	return restore.Index
}

// lastKeptBy returns the time of the last event in the backup that was restored, or zero if it cannot be read. It skips
// events that are dated after the restore, because the brokers' clocks were wrong then.
func (s *Selection) lastKeptBy(restore *event.EpochBegun) statement.Time {
	for index := firstAfterBackup(restore); index > 0; index-- {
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

// checkHosts looks for uses in the period that the log may lack or misdate: gaps in a host's sequence numbers, reports
// that it may not have sent yet, a restore that it had not heard of, and a wrong clock.
func (s *Selection) checkHosts() (found Gaps, _ error) {
	if err := s.members.readAll(); err != nil || s.Since > s.end() {
		return found, err
	}
	if s.statuses.err != nil {
		s.logs.config.Warn("cannot ask the brokers which hosts are connected: %s", s.statuses.err)
	}

	machines, err := s.periodMachines()
	if err == nil {
		err = s.readReports(machines)
	}
	if err != nil {
		return found, err
	}
	restores, err := s.restoresFrom(min(s.log.First(), s.knownRestores.start))

	for _, m := range machines.all {
		m.removal = s.members.removals[m.Identity]
		own := slices.Concat(m.gaps, s.checkTail(m, s.end()), s.checkHeard(m, restores), s.checkClock(m))
		found.Reasons = append(found.Reasons, own...)
	}
	found.unenforced = s.unenforced(machines.all)
	return found, err
}

// periodMachines returns the scan of all machines that the query is about. EachVerified may have run most of it.
func (s *Selection) periodMachines() (machineScan, error) {
	switch {
	case s.prepared.isFor(s.Question):
		return s.prepared.machines, nil
	case s.Host != "":
		return s.newMachineScan([]statement.HostName{s.Host})
	}
	return s.newMachineScan(lists.SortedKeys(s.members.events))
}

// checkHeard extends the gap of a restore for a machine that had not heard of it, and so still accepted the grants that
// the restore lost. Its reports about them name the earlier epoch, and are logged when it reconnects.
func (s *Selection) checkHeard(m *machine, restores []*event.EpochBegun) (found []verdict.Reason) {
	for _, restore := range restores {
		var heard statement.Time
		for epoch, logged := range m.lastInEpoch {
			if epoch < restore.Epoch && logged.Index > restore.Index {
				heard = max(heard, logged.At)
			}
		}
		if heard != 0 && s.Overlaps(restore.At, heard) {
			found = append(found, verdict.Reason{State: verdict.Incomplete, Code: Restored, Host: m.name, From: restore.At, Until: heard,
				Text: fmt.Sprintf("%s had not heard of a restore, so it still accepted grants that the audit log may lack", m.name)})
		}
	}
	return found
}

// outOfReach returns the hosts whose missing reports do not matter to this query. Those are the hosts to which the
// queried user and role had no access, under any policy revision since the earliest gap.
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

// reachOf returns selectors for all hosts that the query's user and role could access under a policy revision.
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
