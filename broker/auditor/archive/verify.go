package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Verify replays the archived events, as verifylog.Verify does, and checks every file against them. It starts after the
// given period, which must already be verified. Pass the zero Period to verify everything.
//
// The callback is called with the result of each period that passes. For a period whose events were lost, it is called
// with a zero result. Once a period fails, the replay stops, and the files of later periods are only compared with
// their SHA256SUMS.
//
// If files are altered or missing, the error has the type Damage. The other possible errors are event.ErrUnknownVersion
// and a failure to read the archive location.
func (a *Archive) Verify(ctx context.Context, after Period, now statement.Time, each func(Period, verifylog.Verified)) error {
	from, err := a.Snapshot(ctx, after)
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
			from, failed = a.Snapshot(ctx, p)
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

// verifyPeriod replays one period, reading all of its files, and returns the archive snapshot that its events produce.
func (a *Archive) verifyPeriod(ctx context.Context, p Period, from *carryover.Snapshot, now statement.Time) (
	found verifylog.Verified, to *carryover.Snapshot, err error) {
	read, err := a.readerOf(ctx, p)
	if err != nil {
		return found, nil, err
	}
	d, err := newDeriver(from)
	if err != nil {
		return found, nil, err
	}

	auditLog, err := p.auditLog(read)
	if err != nil {
		return found, nil, err
	}
	auditLog.From = from
	auditLog.Pinned = a.chain
	auditLog.Now = now

	var failed error
	found, err = verifylog.Verify(auditLog, func(e verifylog.Event) {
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

// auditLog builds the input with which verifylog.Verify checks this period. The replay must end in the state that the
// period's archive snapshot contains.
func (p Period) auditLog(read reader) (verifylog.AuditLog, error) {
	data, err := read.content(p.file(snapshotFile))
	if err != nil {
		return verifylog.AuditLog{}, err
	}
	// If the snapshot and the manifest disagree, report the manifest as damaged. The snapshot's hash was already
	// checked when it was read.
	stored, err := p.parseSnapshot(data, ManifestName(p.Number))
	if err != nil {
		return verifylog.AuditLog{}, err
	}
	state, err := stored.State()
	if err != nil {
		return verifylog.AuditLog{}, Damage{faultIn(p.file(snapshotFile), err)}
	}
	return verifylog.AuditLog{Source: stored.Edge().Over(sourceOf(read)), IgnoreHosts: true,
		Signed: logtree.Signed{Checkpoint: logtree.Checkpoint{LogHead: p.LogHead, State: state.Digest()}}}, nil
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

// asDamage works out which archive file caused a period's verification error, and returns an error that names that
// file.
func asDamage(p Period, err error) (damage Damage) {
	var fault *tiles.Fault
	switch {
	case errors.As(err, &damage):
		return damage
	case !errors.As(err, &fault):
		return Damage{faultIn(ManifestName(p.Number), err)}
	case fault.Where == logtree.PathCheckpoint || slices.Contains(tiles.Partials(p.Size), fault.Where):
		return Damage{faultIn(p.file(snapshotFile), errNotDerived)}
	}
	return Damage{{Where: storedName(fault.Where), Index: fault.Index, Why: fault.Why, Err: fault.Err}}
}
