package recordingstore

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// keepInForce returns the retention period that currently applies to recordings.
//
// If the policy shortens the period, the change takes effect only policy.ShorterKeepDelay after this broker first sees
// it. That delay also applies on a new broker, and after a restore to an earlier policy. The current period and the
// pending change are stored in keep.json.
func (s *Store) keepInForce(wanted, longest statement.Seconds, now, agreed statement.Time) (statement.Seconds, error) {
	path := filepath.Join(s.config.Dir, "keep.json")
	var stored policy.Retention
	if err := readJSON(path, &stored); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.noteDamage(path)
		stored = policy.Retention{Keep: policy.MaxKeep}
	}
	// A shorter retention period takes effect after a delay. Count that delay from the time that most brokers' clocks
	// have reached. This broker's own clock may be behind, and counting from it would end the delay too soon.
	is := cmp.Or(stored, policy.Retention{Keep: longest}).Follow(wanted, agreed)
	if is == stored {
		return is.At(now), nil
	}
	return is.At(now), writeJSON(path, is)
}

// expired reports whether a chunk received at the given time was past the retention period when Expire last ran.
func (s *Store) expired(received statement.Time) bool { return int64(received) < s.keptFrom.Load() }

// Expire deletes the chunks of each day that is past the retention period, and frees idle caches. Only one call may run
// at a time.
//
// The argument keep is the current policy's retention period, and longest is the longest period in any revision. The
// argument agreed is a time that most brokers' clocks have reached. A chunk must have expired by that time too, so that
// one wrong clock cannot cause a deletion.
func (s *Store) Expire(ctx context.Context, keep, longest statement.Seconds, agreed statement.Time) error {
	s.forgetIdle()
	s.forgetWholeShares()
	s.agreed.Store(int64(agreed))
	now := min(agreed, s.config.Now())
	// Carry on if the retention period cannot be saved, because old chunks must be deleted even when the disk is full.
	keep, failed := s.keepInForce(keep, longest, now, agreed)
	s.keptFrom.Store(int64(dayOf(now.Add(-keep))))
	for name := range s.Journals() {
		if day, _ := dayIn(name); s.expired(day) {
			failed = cmp.Or(failed, s.expireJournal(ctx, name, day))
		}
	}
	return failed
}

// expireJournal deletes the expired chunks of every recording that a journal lists, and then deletes the journal. In
// case the journal has lost lines, it also deletes the expired chunks of all recordings that began on the journal's
// day.
func (s *Store) expireJournal(ctx context.Context, name string, day statement.Time) (failed error) {
	for offset, more := int64(0), true; more && ctx.Err() == nil; {
		page, err := s.Journal(name, offset)
		for r := range byRecording(page) {
			failed = cmp.Or(failed, s.trim(r))
		}
		more = err == nil && page.Next > offset
		offset = page.Next
		failed = cmp.Or(failed, err)
	}

	for q, more := (api.RecordingQuery{From: day, To: day + oneDay}), true; more && ctx.Err() == nil; {
		page, err := s.Recordings(q)
		for _, q.After = range page.Recordings {
			failed = cmp.Or(failed, s.trim(q.After))
		}
		more = page.More
		failed = cmp.Or(failed, err)
	}

	failed = cmp.Or(failed, ctx.Err())
	if failed != nil {
		return failed
	}
	return s.journals.remove(name)
}

// trim deletes a recording's expired chunks, and deletes its file if none remain.
func (s *Store) trim(r api.Recording) error {
	return s.withFile(r, func(f *file) error {
		kept := lists.Drop(f.chunks, func(e entry) bool { return s.expired(e.received) })
		if len(kept) > 0 && len(kept) == len(f.chunks) {
			return nil
		}
		// A size of zero makes withFile drop the cached index.
		f.size = 0
		if len(kept) == 0 {
			return s.remove(r)
		}
		return s.rewrite(f.path, kept)
	})
}

// rewrite replaces a file with one that has only the kept lines. It always uses the same temporary file name, so a
// crash leaves at most one file behind, which the next call overwrites.
func (s *Store) rewrite(path string, kept []entry) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(filepath.Join(s.config.Dir, "trimmed"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	for i := 0; i < len(kept) && err == nil; i++ {
		_, err = io.Copy(out, io.NewSectionReader(in, kept[i].offset, kept[i].length))
	}
	if err = cmp.Or(err, out.Sync(), out.Close()); err != nil {
		return errors.Join(err, os.Remove(out.Name()))
	}
	return cmp.Or(os.Rename(out.Name(), path), atomicfile.SyncDir(filepath.Dir(path)))
}

func readJSON[T policy.Retention | copied](path string, into *T) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

func writeJSON[T policy.Retention | copied](path string, value T) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, data, 0o600)
}
