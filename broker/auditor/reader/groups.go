package reader

import "pim-ssh/broker/rules/summary"

// groupReports is roughly how many reports are verified together. Each takes about 2 kB of memory during that time.
const groupReports = 25_000

// groupsOf divides grants and sessions into groups of roughly "limit" host reports each. The grants in a group are
// verified together, in one pass over their hosts' reports.
//
// Each break-glass or console session gets a group of its own, because two sessions can have the same ID if their host
// was reinstalled.
func groupsOf(accesses []*summary.Access, limit int) (groups [][]*summary.Access) {
	var sessions [][]*summary.Access
	var grants []*summary.Access
	reports := 0
	for _, a := range accesses {
		if a.Kind != summary.ByGrant && a.Kind != summary.Ungranted {
			sessions = append(sessions, []*summary.Access{a})
			continue
		}
		grants = append(grants, a)
		// Estimate the number of reports. One event can be a batch of many sudo runs, with three reports for each run.
		reports += len(a.Events) + 3*(a.SudoRuns+a.Outside-a.SummedRuns)
		if reports >= limit {
			groups = append(groups, grants)
			grants = nil
			reports = 0
		}
	}

	if len(grants) > 0 {
		groups = append(groups, grants)
	}
	return append(groups, sessions...)
}
