package archive

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/archive/store"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/event"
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

// with runs a check while a file is changed; nil from change removes it.
func with(t testing.TB, dir, name string, change func([]byte) []byte, check func()) {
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

func TestAnArchiveHoldsTheRecordAndNamesItsDamage(t *testing.T) {
	m := newMonths(t)
	dir, a := m.filled()
	size := a.Newest().Size

	t.Run("it has every event, and sha256sum checks its files", func(t *testing.T) {
		var events uint64
		must(t, a.Verify(t.Context(), Period{}, m.now, func(_ Period, found verifylog.Verified) { events += found.Events }))
		c, err := a.Carryover(t.Context(), a.Newest())
		must(t, err)
		_, err = tiles.ReadAfter(tiles.Edge{}, c.Edge().Over(a.Source(t.Context())), a.Newest().LogHead, func(index uint64, leaf []byte) {
			if !bytes.Equal(leaf, m.leaves[index]) {
				t.Errorf("event %d differs", index)
			}
		})
		must(t, err)
		if events != m.ends[len(m.ends)-1] {
			t.Errorf("%d events are verified, want all up to the last of %v", events, m.ends)
		}
		check := exec.Command("sh", "-c", "cat span/*/SHA256SUMS | sha256sum --check --strict")
		check.Dir = dir
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
	t.Run("each altered, cut or missing file is named, and no other", func(t *testing.T) {
		changes := []func([]byte) []byte{remove, func(b []byte) []byte { return b[:len(b)-1] },
			func(b []byte) []byte { b[len(b)/2] ^= 1; return b }, func(b []byte) []byte { b[5] ^= 1; return b }}
		for i, name := range allFiles(t, dir) {
			for j, change := range changes {
				if !soak.On && j != i%len(changes) {
					continue
				}
				with(t, dir, name, change, func() {
					if got := m.damaged(dir, size); !slices.Equal(got, []string{name}) {
						t.Errorf("change %d of %s: got %q", j, name, got)
					}
				})
			}
		}
	})
	t.Run("each value in a manifest counts", func(t *testing.T) {
		text, err := os.ReadFile(filepath.Join(dir, ManifestName(1)))
		must(t, err)
		for _, at := range regexp.MustCompile(`[0-9a-f]"?,?\n`).FindAllIndex(text, -1) {
			change := func(b []byte) []byte { b[at[0]] = map[bool]byte{true: '2', false: '1'}[b[at[0]] == '1']; return b }
			with(t, dir, ManifestName(1), change, func() {
				if got := m.damaged(dir, size); !slices.Equal(got, []string{ManifestName(1)}) {
					t.Errorf("after %q: got %q", text[max(0, at[0]-80):at[0]], got)
				}
			})
		}
	})
	t.Run("all missing files are named at once, also without reading them", func(t *testing.T) {
		want := []string{"tile/entries/000.gz", "tile/0/002"}
		with(t, dir, want[0], remove, func() {
			with(t, dir, want[1], remove, func() {
				var absent Damage
				if got := m.damaged(dir, size); !slices.Equal(got, want) || !errors.As(a.CheckPresent(t.Context()), &absent) || len(absent) != 2 {
					t.Errorf("got %q and %v", got, absent)
				}
			})
		})
	})
	t.Run("a file is named although its list and manifest were changed to fit", func(t *testing.T) {
		p := a.Periods()[0]
		for name, change := range map[string][2]string{"tile/entries/000.gz": {`"host":"web1"`, `"host":"web2"`},
			p.file(threadsFile): {`"events":[`, `"events":[1,`}} {
			var was, is, sums statement.Hash
			with(t, dir, name, func(b []byte) []byte {
				content, err := tiles.Inflate(b, maxFile)
				must(t, err)
				forged := compress(bytes.Replace(content, []byte(change[0]), []byte(change[1]), 1))
				was = statement.HashOf(b)
				is = statement.HashOf(forged)
				return forged
			}, func() {
				with(t, dir, p.file(sumsFile), func(b []byte) []byte {
					b = bytes.Replace(b, []byte(was.String()), []byte(is.String()), 1)
					sums = statement.HashOf(b)
					return b
				}, func() {
					with(t, dir, ManifestName(1), func(b []byte) []byte {
						return bytes.Replace(b, []byte(p.Sums.String()), []byte(sums.String()), 1)
					}, func() {
						if got := m.damaged(dir, size); !slices.Equal(got, []string{name}) {
							t.Errorf("%s: got %q", name, got)
						}
					})
				})
			})
		}
	})
	t.Run("no more of a file is read than such a file can have", func(t *testing.T) {
		with(t, dir, "tile/0/000", func(b []byte) []byte { return append(b, 0) }, func() {
			if _, err := a.Source(t.Context())("tile/0/000"); !errors.Is(err, store.ErrTooLarge) {
				t.Errorf("got %v", err)
			}
		})
	})
	t.Run("another deployment does not take it for its own", func(t *testing.T) {
		if _, err := Open(t.Context(), placeAt(t, dir), brokertest.New(t, nil).Chain); !errors.Is(err, ErrForeign) {
			t.Errorf("got %v", err)
		}
	})
}

func TestAppendIsSafeToRepeat(t *testing.T) {
	m := newMonths(t)
	wantWhole := func(t *testing.T, dir string) {
		t.Helper()
		if got := m.damaged(dir, m.ends[len(m.ends)-1]); len(got) > 0 {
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

func TestPeriodsEndWithTheirMonthOrSize(t *testing.T) {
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

func TestAPeriodHasTheTilesThatItFills(t *testing.T) {
	p := Period{First: 255 * audit.Width, LogHead: statement.LogHead{Size: 257 * audit.Width}}
	want := []string{"tile/entries/255", "tile/entries/256", "tile/0/255", "tile/0/256", "tile/1/000"}
	if got := p.auditLogFiles(); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func FuzzFilesOfAPeriod(f *testing.F) {
	m := newMonths(f)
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
