package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// Verify decides the events of all periods after one again, as verifylog.Verify does, and compares every file with what
// follows from them. after may be the zero Period; any other the caller has verified. each gets the result of each sound
// period, and a zero one for a lost period. Behind the first that is not sound, files are only compared with their lists.
// The error is Damage, event.ErrUnknownVersion, or the place's.
func (a *Archive) Verify(ctx context.Context, after Period, now statement.Time, each func(Period, verifylog.Verified)) error {
	from, err := a.Carryover(ctx, after)
	if err != nil {
		return err
	}
	var damage Damage
	for _, p := range a.periods {
		if p.Number <= after.Number {
			continue
		}
		var failed error
		if p.Lost {
			from, failed = a.Carryover(ctx, p)
			if failed == nil {
				each(p, verifylog.Verified{})
			}
			damage = append(damage, p.lostFault())
		} else if from.Size() == p.First {
			found, next, err := a.verifyPeriod(ctx, p, from, now)
			failed = err
			if err == nil {
				from = next
				each(p, found)
				continue
			}
		}
		changed, err := a.findDamage(ctx, p)
		if err != nil {
			return err
		}
		if len(changed) == 0 && failed != nil {
			if errors.Is(failed, event.ErrUnknownVersion) { // the period is intact, but only a later release can replay it
				return cmp.Or(damage.orNil(), event.ErrUnknownVersion)
			}
			changed = asDamage(p, failed)
		}
		damage = append(damage, changed...)
	}
	return damage.orNil()
}

// verifyPeriod returns the carryover that the events lead to. It has read every file of the period by then.
func (a *Archive) verifyPeriod(ctx context.Context, p Period, from *carryover.Carryover, now statement.Time) (
	found verifylog.Verified, to *carryover.Carryover, err error) {
	read, err := a.readerOf(ctx, p)
	if err != nil {
		return found, nil, err
	}
	d, err := newDeriver(from)
	if err != nil {
		return found, nil, err
	}
	record, err := p.record(read)
	if err != nil {
		return found, nil, err
	}
	record.From = from
	record.Pinned = a.chain
	record.Now = now
	var failed error
	found, err = verifylog.Verify(record, func(e verifylog.Event) {
		leaf, err := event.Encode(e.Event)
		failed = cmp.Or(failed, err)
		if failed == nil {
			failed = d.add(leaf)
		}
	})
	if err = cmp.Or(err, failed); err != nil {
		return found, nil, err
	}
	to, files, err := d.finish()
	if err != nil {
		return found, nil, err
	}
	return found, to, p.compare(read, files)
}

// record returns the period as a record that ends with the state in its carryover.
func (p Period) record(read reader) (verifylog.Record, error) {
	data, err := read.content(p.file(carryoverFile))
	if err != nil {
		return verifylog.Record{}, err
	}
	stored, err := p.parseCarryover(data, ManifestName(p.Number)) // the carryover is as its list says
	if err != nil {
		return verifylog.Record{}, err
	}
	state, err := stored.State()
	if err != nil {
		return verifylog.Record{}, Damage{faultIn(p.file(carryoverFile), err)}
	}
	return verifylog.Record{Source: stored.Edge().Over(sourceOf(read)), IgnoreHosts: true,
		Signed: audit.Signed{Checkpoint: audit.Checkpoint{LogHead: p.LogHead, State: state.Digest()}}}, nil
}

var errNotDerived = errors.New("it was altered: it does not match the period's events")

func (p Period) compare(read reader, derived map[string][]byte) error {
	var damage Damage
	for _, base := range p.derivedFiles() {
		held, err := read.content(p.file(base))
		if err != nil {
			return err
		}
		if !bytes.Equal(held, derived[base]) {
			damage = append(damage, faultIn(p.file(base), errNotDerived))
		}
	}
	return damage.orNil()
}

// asDamage gives a fault in a period's record the name of the archive's file.
func asDamage(p Period, err error) (damage Damage) {
	var fault *tiles.Fault
	switch {
	case errors.As(err, &damage):
		return damage
	case !errors.As(err, &fault):
		return Damage{faultIn(ManifestName(p.Number), err)}
	case fault.Where == audit.PathCheckpoint || slices.Contains(tiles.Partials(p.Size), fault.Where):
		return Damage{faultIn(p.file(carryoverFile), errNotDerived)}
	}
	return Damage{{Where: storedName(fault.Where), Index: fault.Index, Why: fault.Why, Err: fault.Err}}
}
