//go:build slow

package archive

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/auditor/archive/store"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/statement"
)

func TestArchiveVerificationNamesEachAlteredOrMissingFile(t *testing.T) {
	m := newMonthsLog(t)
	dir, a := m.filled()
	size := a.Newest().Size

	t.Run("it has every event, and sha256sum checks its files", func(t *testing.T) {
		var events uint64
		must(t, a.Verify(t.Context(), Period{}, m.now, func(_ Period, found verifylog.Verified) { events += found.Events }))
		c, err := a.Snapshot(t.Context(), a.Newest())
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
				withChangedFile(t, dir, name, change, func() {
					if got := m.damagedFiles(dir, size); !slices.Equal(got, []string{name}) {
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
			withChangedFile(t, dir, ManifestName(1), change, func() {
				if got := m.damagedFiles(dir, size); !slices.Equal(got, []string{ManifestName(1)}) {
					t.Errorf("after %q: got %q", text[max(0, at[0]-80):at[0]], got)
				}
			})
		}
	})
	t.Run("all missing files are named at once, also without reading them", func(t *testing.T) {
		want := []string{"tile/entries/000.gz", "tile/0/002"}
		withChangedFile(t, dir, want[0], remove, func() {
			withChangedFile(t, dir, want[1], remove, func() {
				var absent Damage
				if got := m.damagedFiles(dir, size); !slices.Equal(got, want) || !errors.As(a.CheckPresent(t.Context()), &absent) || len(absent) != 2 {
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
			withChangedFile(t, dir, name, func(b []byte) []byte {
				content, err := tiles.Inflate(b, maxFile)
				must(t, err)
				forged := compress(bytes.Replace(content, []byte(change[0]), []byte(change[1]), 1))
				was = statement.HashOf(b)
				is = statement.HashOf(forged)
				return forged
			}, func() {
				withChangedFile(t, dir, p.file(sumsFile), func(b []byte) []byte {
					b = bytes.Replace(b, []byte(was.String()), []byte(is.String()), 1)
					sums = statement.HashOf(b)
					return b
				}, func() {
					withChangedFile(t, dir, ManifestName(1), func(b []byte) []byte {
						return bytes.Replace(b, []byte(p.Sums.String()), []byte(sums.String()), 1)
					}, func() {
						if got := m.damagedFiles(dir, size); !slices.Equal(got, []string{name}) {
							t.Errorf("%s: got %q", name, got)
						}
					})
				})
			})
		}
	})
	t.Run("no more of a file is read than such a file can have", func(t *testing.T) {
		withChangedFile(t, dir, "tile/0/000", func(b []byte) []byte { return append(b, 0) }, func() {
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
