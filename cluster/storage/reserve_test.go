package storage

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// firstHole returns the offset of the first hole in a sparse file, or the file's size if it has none.
func firstHole(t *testing.T, file *os.File) uint64 {
	t.Helper()
	at, err := unix.Seek(int(file.Fd()), 0, unix.SEEK_HOLE)
	if err != nil {
		t.Fatal(err)
	}
	return uint64(at)
}

// TestDatabaseFileIsNotSparse is what lets a start ask for blocks behind the used part alone.
func TestDatabaseFileIsNotSparse(t *testing.T) {
	t.Run("on the disk", databaseIsWrittenWithoutHoles)
	t.Run("in memory", func(t *testing.T) {
		t.Setenv("TMPDIR", "/dev/shm")
		databaseIsWrittenWithoutHoles(t)
	})
}

func databaseIsWrittenWithoutHoles(t *testing.T) {
	dir := t.TempDir()
	log, err := OpenEvents(dir)
	if err != nil {
		t.Fatal(err)
	}
	for range 50 { // no reserve is kept meanwhile
		batch := make([][]byte, 100)
		for i := range batch {
			batch[i] = make([]byte, 40*i)
		}
		if err := log.Append(log.Len(), batch); err != nil {
			t.Fatal(err)
		}
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(filepath.Join(dir, EventsFile))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	used, err := usedBytes(file)
	if err != nil {
		t.Fatal(err)
	}
	if first := firstHole(t, file); used < 1<<20 || first < used {
		t.Errorf("%d bytes are used, and there is a hole at %d", used, first)
	}
	if has, err := writtenEnd(file); err != nil || has != used {
		t.Errorf("%d bytes have blocks: %v", has, err)
	}
}

// TestSpareDiskSpaceIsPreallocatedAtTheEndOfTheDatabase takes blocks away where a database has been written already:
// while it runs, and before a start.
func TestSpareDiskSpaceIsPreallocatedAtTheEndOfTheDatabase(t *testing.T) {
	t.Setenv("TMPDIR", "/dev/shm") // which has blocks at once
	dir := t.TempDir()
	for _, part := range []string{RaftFile, EventsFile} {
		log, err := OpenEvents(dir)
		if err == nil {
			err = log.Append(0, [][]byte{make([]byte, 3*reserveBytes)})
		}
		if err == nil {
			err = log.Close()
		}
		if err == nil && part == RaftFile { // any database will do
			err = os.Rename(filepath.Join(dir, EventsFile), filepath.Join(dir, RaftFile))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r, err := OpenReserve(dir, Hooks{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	blocks := func() uint64 {
		var at unix.Stat_t
		if err := unix.Fstat(int(r.files[1].Fd()), &at); err != nil {
			t.Fatal(err)
		}
		return uint64(at.Blocks) * statBlock
	}
	whole := blocks()
	if whole < 4*reserveBytes || r.left < reserveBytes || r.incomplete {
		t.Fatalf("%d bytes have blocks, %d are left", whole, r.left)
	}
	const gone = 2 * reserveBytes
	punch := func() {
		if err := unix.Fallocate(int(r.files[1].Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 1<<20,
			gone); err != nil {
			t.Fatal(err)
		}
	}
	punch()
	r.ends[1] -= reserveBytes / 2 // as if it had grown by as much
	if err := r.Fill(); err != nil || r.incomplete {
		t.Fatal(err)
	}
	if has := blocks(); has != whole-gone {
		t.Errorf("what was written is looked at again: %d of %d bytes have blocks", has, whole-gone)
	}
	again, err := OpenReserve(dir, Hooks{})
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if has := blocks(); has != whole {
		t.Errorf("a sparse file is not filled at a start: %d of %d bytes have blocks", has, whole)
	}
}
