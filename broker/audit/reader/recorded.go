package reader

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/summary"
)

// Each verifies the accesses, and then the grants that only a broker's list of recordings names. While take runs, Stores
// works for that access. Each returns how many it skipped because no policy ever recorded their role.
func (s *Recordings) Each(ctx context.Context, accesses []*summary.Access, take func(*verify.Access) error) (skipped int, err error) {
	open := func(a *summary.Access) error {
		in, err := s.input(ctx, a)
		if err != nil {
			return err
		}
		return take(verify.Open(in))
	}
	listed := s.listedGrants(ctx)
	for _, a := range accesses {
		isListed := listed[a.ID]
		if delete(listed, a.ID); s.record.ID == "" && !isListed && !mayBeRecorded(s.shared.Chain, a) {
			skipped++
		} else if err := open(a); err != nil {
			return skipped, err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(listed)) {
		found, err := s.record.ask(summary.Question{ID: id, Host: s.record.Host}).Grants()
		if err == nil {
			err = open(found[0])
		} else if broker.KindOf(err) == broker.Missing {
			err = take(verify.Open(verify.Input{ID: id, Chain: s.shared.Chain}))
		}
		if err != nil {
			return skipped, err
		}
	}
	return skipped, nil
}

// Accesses returns what was asked for, after the grants that it extends: their sessions went on into it.
func (s *Recordings) Accesses() ([]*summary.Access, error) {
	all, err := s.record.Grants()
	for i := 0; err == nil && i < len(all); {
		extends := string(all[i].Extends)
		if extends == "" || slices.ContainsFunc(all, func(a *summary.Access) bool { return a.ID == extends }) {
			i++
			continue
		}
		var before []*summary.Access
		if before, err = s.record.ask(summary.Question{ID: extends, Host: s.record.Host}).Grants(); broker.KindOf(err) == broker.Missing {
			i, err = i+1, nil // it was on other hosts
		}
		all = slices.Insert(all, i, before...)
	}
	return all, err
}

// mayBeRecorded spares a period the grants of roles that no revision ever recorded.
func mayBeRecorded(chain policy.Chain, a *summary.Access) bool {
	for revision := chain.Ref().Revision; revision > 0; revision-- {
		doc, _ := chain.At(revision)
		if doc.Roles[a.Role].Record != policy.RecordNone || a.Kind == summary.ByBreakglass && doc.Recordings != nil {
			return true
		}
	}
	return false
}
