package archive

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func allFiles(t testing.TB, dir string) (names []string) {
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, name)
		}
		return err
	}))
	return names
}

// withChangedFile changes a file, runs check, and restores the file. If change returns nil, the file is missing during
// the check.
func withChangedFile(t testing.TB, dir, name string, change func([]byte) []byte, check func()) {
	path := filepath.Join(dir, name)
	before, err := os.ReadFile(path)
	must(t, err)
	must(t, os.Remove(path))
	if after := change(bytes.Clone(before)); after != nil {
		must(t, os.WriteFile(path, after, 0o600))
	}
	check()
	must(t, os.WriteFile(path, before, 0o600))
}

func remove([]byte) []byte { return nil }

func TestArchiveAppendIsIdempotent(t *testing.T) {
	m := newMonthsLog(t)
	wantWhole := func(t *testing.T, dir string) {
		t.Helper()
		if got := m.damagedFiles(dir, m.ends[len(m.ends)-1]); len(got) > 0 {
			t.Errorf("damaged: %q", got)
		}
	}
	t.Run("after a writer that stopped before any one file", func(t *testing.T) {
		whole, a := m.filled()
		first := a.Periods()[0]
		order := append(first.files(), first.file(sumsFile))
		for written := range len(order) + 1 {
			dir := t.TempDir()
			for _, name := range order[:written] {
				data, err := os.ReadFile(filepath.Join(whole, name))
				must(t, errors.Join(err, placeAt(t, dir).Create(t.Context(), name, data)))
			}
			again, err := m.fill(t.Context(), placeAt(t, dir), m.ends[:1])
			must(t, err)
			if again.Newest().Sums != first.Sums {
				t.Errorf("after %d files the period is another", written)
			}
		}
	})
	t.Run("beside writers that choose other ends", func(t *testing.T) {
		dir := t.TempDir()
		var writers sync.WaitGroup
		for _, ends := range [][]uint64{m.ends, m.ends, m.ends[1:]} {
			writers.Go(func() {
				if _, err := m.fill(t.Context(), placeAt(t, dir), ends); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		_, err := m.fill(t.Context(), placeAt(t, dir), m.ends)
		must(t, err)
		wantWhole(t, dir)
	})
	t.Run("a bundle that is not under the checkpoint is never written", func(t *testing.T) {
		dir := t.TempDir()
		a, err := Open(t.Context(), placeAt(t, dir), m.Chain)
		must(t, err)
		err = a.Append(t.Context(), func(name string) ([]byte, error) {
			data, err := m.auditLog.Source(name)
			return bytes.Replace(data, []byte(`"host":"web1"`), []byte(`"host":"web2"`), 1), err
		}, m.auditLog.Signed, m.ends[0])
		if err == nil || slices.Contains(allFiles(t, dir), "tile/entries/000.gz") {
			t.Errorf("got %v, and the files %q", err, allFiles(t, dir))
		}
	})
	t.Run("a file with other content is left as it is", func(t *testing.T) {
		at := placeAt(t, t.TempDir())
		must(t, at.Create(t.Context(), "tile/0/000", []byte("of another record")))
		if a, err := m.fill(t.Context(), at, m.ends); !errors.Is(err, ErrTaken) || a.Newest().Number != 0 {
			t.Errorf("got %v", err)
		}
	})
}

func TestArchivePeriodEndsAtMonthEndOrSizeLimit(t *testing.T) {
	const january = statement.Time(1767225600)
	ends := NewEnds(0, january.Add(70*statement.Day))
	for _, e := range []struct {
		size uint64
		day  statement.Seconds
		last bool
	}{{256, 1, true}, {512, 30, true}, {700, 30, true}, {768, 30, false}, {1024, 31, true}, {usualSpan + 512, 32, true},
		{usualSpan + 768, 33, true}, {usualSpan + 1024, 60, true}, {usualSpan + 1280, 71, true}} {
		lapsed := &event.GrantLapsed{}
		event.Stamp(lapsed, e.size-1, january.Add(e.day*statement.Day))
		ends.Add(verifylog.Event{Index: e.size - 1, Event: lapsed, Last: e.last})
	}
	if want := []uint64{512, usualSpan + 512, usualSpan + 768, usualSpan + 1024}; !slices.Equal(ends.Sizes, want) {
		t.Errorf("got %v, want %v", ends.Sizes, want)
	}
}

func TestArchivedPeriodListsTheAuditLogFilesThatItsEventsComplete(t *testing.T) {
	p := Period{First: 255 * logtree.Width, LogHead: statement.LogHead{Size: 257 * logtree.Width}}
	want := []string{"tile/entries/255", "tile/entries/256", "tile/0/255", "tile/0/256", "tile/1/000"}
	if got := p.auditLogFiles(); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func FuzzFilesOfAPeriod(f *testing.F) {
	m := newMonthsLog(f)
	_, a := m.filled()
	p := a.Periods()[0]
	for _, name := range []string{ManifestName(1), p.file(sumsFile), p.file(linksFile), p.file(threadsFile)} {
		data, err := a.reader(context.Background()).content(name)
		must(f, err)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, err := parsePeriod(data, 1, m.Chain); err == nil && got.LogHead != p.LogHead {
			t.Errorf("a manifest has the head %v", got.LogHead)
		}
		if parseSums(data, p) != nil && statement.HashOf(data) != p.Sums {
			t.Error("another list was taken")
		}
		s := search{end: p.Size, later: map[string]thread{}}
		if l, err := parseIndex(data, func(l links) []*thread { return l.Threads }); err == nil {
			s.addThreads(l.Threads)
		}
		if all, err := parseIndex(data, func(all []*thread) []*thread { return all }); err == nil {
			s.addThreads(all)
		}
	})
}
