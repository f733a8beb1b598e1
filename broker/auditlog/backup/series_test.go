package backup

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"filippo.io/age"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
)

// testSeries is a directory with a series of backups, in which each part has ten leaves.
type testSeries struct {
	*testing.T
	dir    string
	key    *age.X25519Identity
	leaves [][]byte // the leaves that are not in a part yet
	tree   tiles.Tree
}

func newSeries(t *testing.T, key *age.X25519Identity, leaves [][]byte, parts int) *testSeries {
	s := &testSeries{T: t, dir: t.TempDir(), key: key, leaves: leaves}
	for range parts {
		s.must(s.add(nil))
	}
	return s
}

func (s *testSeries) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *testSeries) path(name string) string { return filepath.Join(s.dir, name) }

// add writes the next part. If failure is not nil, the write fails with that error after the last leaf.
func (s *testSeries) add(failure error) error {
	d, err := Lock(s.dir)
	s.must(err)
	defer d.Close()
	s.must(d.Broken)
	next := d.Begin()
	head := Head{Signed: []byte("head")}
	if d.Newest.Number > 0 {
		next = d.Newest
		head.After, _ = s.tree.Head(s.tree.Size())
	}
	err = d.Add(&next, head, []age.Recipient{s.key.Recipient()}, func(out *Writer) error {
		for _, leaf := range s.leaves[:10] {
			s.must(out.Add(leaf))
		}
		return failure
	})
	for i := 0; i < 10 && err == nil; i++ {
		s.tree.Add(s.leaves[0])
		s.leaves = s.leaves[1:]
	}
	return err
}

func (s *testSeries) read(name string) (all [][]byte, _ error) {
	b, err := Find(s.path(name), s.key)
	if err != nil {
		return nil, err
	}
	for leaf, err := range b.Leaves {
		if err != nil {
			return all, err
		}
		all = append(all, leaf)
	}
	return all, nil
}

func (s *testSeries) wantLeaves(name string, n int) {
	s.Helper()
	if all, err := s.read(name); err != nil || !slices.EqualFunc(all, leaves()[:n], bytes.Equal) {
		s.Errorf("%q: %d leaves, want %d: %v", name, len(all), n, err)
	}
}

func TestBackupSeriesErrorIdentifiesMissingTruncatedOrForeignPart(t *testing.T) {
	const second, third = "0001-000002.age", "0001-000003.age"
	key := newKey(t)
	other := newSeries(t, key, leaves()[1:], 3)
	for fault, c := range map[string]struct {
		part, says string
		do         func(path string) error
	}{
		"one is missing":      {second, "missing", os.Remove},
		"the last is missing": {third, "missing", os.Remove},
		"one is cut":          {second, "damaged", func(path string) error { return os.Truncate(path, 300) }},
		"one is foreign":      {second, "different backup series", func(path string) error { return os.Rename(other.path(second), path) }},
	} {
		t.Run(fault, func(t *testing.T) {
			s := newSeries(t, key, leaves(), 3)
			s.wantLeaves("", 30)
			s.must(c.do(s.path(c.part)))
			var bad *BadPart
			if _, err := s.read(""); !errors.As(err, &bad) || bad.Name != c.part || !strings.Contains(err.Error(), c.says) {
				t.Fatalf("got %v", err)
			}
			s.wantLeaves(filepath.Base(bad.Before), map[string]int{second: 10, third: 20}[c.part])
			d, err := Lock(s.dir)
			s.must(err)
			defer d.Close()
			if d.Broken == nil && c.says != "different backup series" { // which may have the same length
				t.Error("the next backup would add to it")
			}
		})
	}
}

func TestIncrementalBackupIsRefusedWithoutItsEarlierParts(t *testing.T) {
	s := newSeries(t, newKey(t), leaves(), 2)
	s.must(os.Rename(s.path("0001-000002.age"), s.path("monday")))
	if _, err := s.read("monday"); err == nil || !strings.Contains(err.Error(), "lacks the first 10 events") {
		t.Errorf("got %v", err)
	}
}

func TestInterruptedBackupLeavesSeriesUsable(t *testing.T) {
	for when, c := range map[string]struct {
		leaves int
		undo   func(s *testSeries, newest []byte) // makes a complete third part look so
	}{
		"while the part is written": {20, func(s *testSeries, newest []byte) {
			s.must(errors.Join(os.Rename(s.path("0001-000003.age"), s.path(".tmp-1~")), os.WriteFile(s.path(newestFile), newest, 0o600)))
		}},
		"before the part has its name": {20, func(s *testSeries, newest []byte) {
			s.must(errors.Join(os.Rename(s.path("0001-000003.age"), s.path(".tmp-1~")),
				os.Rename(s.path(newestFile), s.path(nextFile)), os.WriteFile(s.path(newestFile), newest, 0o600)))
		}},
		"after the part has its name": {30, func(s *testSeries, newest []byte) {
			s.must(errors.Join(os.Rename(s.path(newestFile), s.path(nextFile)), os.WriteFile(s.path(newestFile), newest, 0o600)))
		}},
	} {
		t.Run(when, func(t *testing.T) {
			s := newSeries(t, newKey(t), leaves(), 2)
			if err := s.add(syscall.ENOSPC); !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("on a full disk: %v", err)
			}
			s.wantLeaves("", 20)
			newest, err := os.ReadFile(s.path(newestFile))
			s.must(err)
			before := *s
			s.must(s.add(nil))
			c.undo(s, newest)
			if c.leaves == 20 {
				s = &before
			}
			s.wantLeaves("", c.leaves)
			s.must(s.add(nil))
			s.wantLeaves("", c.leaves+10)
			if left, _ := filepath.Glob(s.path(".tmp-*")); len(left) > 0 {
				t.Errorf("%v is left", left)
			}
		})
	}
}

func TestTruncatedCompressedBackupIsRefused(t *testing.T) {
	s := newSeries(t, newKey(t), leaves()[100:], 1)
	data, err := os.ReadFile(s.path("0001-000001.age"))
	s.must(err)
	if plain := len(bytes.Join(leaves()[100:110], nil)); len(data) > plain/10 {
		t.Errorf("%d bytes for leaves of %d", len(data), plain)
	}
	for at := 0; at < len(data); at += 5 {
		if _, found, err := read(data[:at], BackupKind, s.key); !errors.Is(err, ErrDamaged) {
			t.Errorf("cut at %d of %d: %d entries, %v", at, len(data), len(found), err)
		}
	}
}

// plaintextOf compresses content and adds the format line. The result is a backup file as it looks after decryption.
func plaintextOf(content []byte) []byte {
	out := bytes.NewBufferString("pim-ssh/backup/2\n")
	deflated, _ := gzip.NewWriterLevel(out, gzip.BestSpeed)
	deflated.Write(content)
	deflated.Close()
	return out.Bytes()
}

func frames(all ...[]byte) (data []byte) {
	for _, frame := range all {
		data = append(binary.BigEndian.AppendUint32(data, uint32(len(frame))), frame...)
	}
	return data
}

func readPlaintext(data []byte) (head Head, all [][]byte, err error) {
	head, leaves, err := openDecrypted(bytes.NewReader(data), BackupKind)
	if err != nil {
		return head, nil, err
	}
	for leaf, err := range leaves {
		if err != nil {
			return head, all, err
		}
		all = append(all, leaf)
	}
	return head, all, nil
}

func TestAnUncompressedBackupOpens(t *testing.T) {
	head, all, err := readPlaintext(append([]byte("pim-ssh/backup/1\n"), frames([]byte("head"), []byte("leaf"))...))
	if err != nil || string(head.Signed) != "head" || len(all) != 1 || string(all[0]) != "leaf" {
		t.Errorf("%+v, %q, %v", head, all, err)
	}
}

func TestCompressedBackupIsRefusedIfMalformedOrOversized(t *testing.T) {
	after := append([]byte{0, 0, 0, 0, 0, 0, 1, 2}, bytes.Repeat([]byte{7}, 32)...)
	head, all, err := readPlaintext(plaintextOf(frames([]byte("head"), after, nil, []byte("leaf"))))
	if err != nil || string(head.Signed) != "head" || head.After.Size != 258 || head.After.Root[31] != 7 || len(all) != 1 {
		t.Errorf("%+v, %q, %v", head, all, err)
	}
	for says, content := range map[string][]byte{
		"the limit is 4194304":        frames(nil, after, nil, make([]byte, maxLeaf+1)),
		"the limit is 2147483648":     binary.BigEndian.AppendUint32(frames(nil, after), carryover.MaxBytes+1),
		"truncated":                   binary.BigEndian.AppendUint32(frames(nil, after), carryover.MaxBytes),
		"a part other than the first": frames(nil, after, []byte("carryover")),
	} {
		if _, _, err := readPlaintext(plaintextOf(content)); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
}

// Anybody who has the public key can encrypt anything.
func FuzzDecryptedFile(f *testing.F) {
	content := frames([]byte("head"), make([]byte, 40), nil, []byte("leaf"))
	f.Add(content)
	f.Add(plaintextOf(content))
	f.Add(append([]byte("pim-ssh/backup/1\n"), content...))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, file := range [][]byte{data, plaintextOf(data)} {
			_, all, err := readPlaintext(file)
			if (err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrForeign)) ||
				slices.ContainsFunc(all, func(leaf []byte) bool { return len(leaf) > maxLeaf }) {
				t.Errorf("%d leaves, %v", len(all), err)
			}
		}
	})
}

func FuzzSeries(f *testing.F) {
	f.Add(`{"series":1,"bytes":[300],"to":["age1"],"replaces":1}`)
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := decodeSeries(strings.NewReader(text)); err == nil {
			if p, is := parsePart(s.Last()); !is || p != s.last() {
				t.Errorf("its last part is %q", s.Last())
			}
		}
	})
}
