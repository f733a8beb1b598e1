package verify

import (
	"cmp"
	"slices"

	"pim-ssh/broker/statement"
)

// Reports returns what the machines that the access covers signed about it, by their own times.
func (a *Access) Reports() (all []statement.Report) {
	for _, m := range a.machines {
		if a.checkCovers(m) != nil {
			continue
		}
		for _, r := range m.reports {
			if a.isAbout(r) {
				all = append(all, r.Report)
			}
		}
	}
	slices.SortStableFunc(all, func(x, y statement.Report) int {
		return cmp.Or(cmp.Compare(x.At, y.At), cmp.Compare(x.Host, y.Host), cmp.Compare(x.Sequence, y.Sequence))
	})
	return all
}
