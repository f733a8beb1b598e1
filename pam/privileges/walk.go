package privileges

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/system"
)

// turnFiles is how many files a directory and everything below it may use up before its next sibling gets a turn.
const turnFiles = 256

// walk reads directory trees up to a limit of files. Sibling directories take turns at every depth, so a crowded one
// uses up only what the others leave.
type walk struct {
	*scanner
	// visit is called for each file and directory. For a directory, it reports whether to read it, and may change the
	// zone that the directory's entries inherit.
	visit func(path string, entry fs.DirEntry, in *zone) bool
}

// directory is a directory that a walk has not finished.
type directory struct {
	path  string
	zone  zone
	file  *os.File     // open only between the turns of a directory with more than turnFiles entries
	queue []*directory // the unfinished subdirectories, and the directory itself until all its entries are read
	used  int          // files of the current turn
}

// run walks the trees at tops until it has visited "most" files. It returns the trees that it did not finish.
func (w walk) run(ctx context.Context, most int, tops ...string) []*directory {
	var all directory
	for _, top := range tops {
		if info, err := w.stalls.guarded(top, func() (fs.FileInfo, error) { return os.Lstat(top) }); err == nil {
			w.enqueue(&all, top, fs.FileInfoToDirEntry(info))
		} else {
			w.unreadable(top, err)
		}
	}
	for len(all.queue) > 0 && most > 0 && ctx.Err() == nil {
		most -= w.step(&all, min(most, turnFiles))
	}
	all.close()
	return all.queue
}

func (w walk) enqueue(parent *directory, path string, entry fs.DirEntry) {
	in := parent.zone
	if w.visit(path, entry, &in) && entry.IsDir() {
		d := &directory{path: path, zone: in}
		d.queue = []*directory{d}
		parent.queue = append(parent.queue, d)
	}
}

// step reads up to "most" entries of the directory at or below d whose turn it is, and returns their number.
func (w walk) step(d *directory, most int) (files int) {
	next := d.queue[0]
	if next == d {
		d.queue = d.queue[1:]
		return w.read(d, most)
	}

	files = w.step(next, most)
	next.used += files
	if len(next.queue) == 0 {
		d.queue[0] = nil // frees the finished directory
		d.queue = d.queue[1:]
	} else if next.used >= turnFiles {
		next.used -= turnFiles
		d.queue = append(d.queue[1:], next)
	}
	return files
}

// read visits the next entries of d, and queues d again if it may have more.
func (w walk) read(d *directory, most int) int {
	type batch struct {
		file    *os.File
		entries []fs.DirEntry
	}
	file := d.file
	got, err := w.stalls.guarded(d.path, func() (b batch, err error) {
		b.file = file
		if file == nil {
			b.file, err = os.OpenFile(d.path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
		}
		if err == nil {
			b.entries, err = b.file.ReadDir(most)
		}
		if len(b.entries) < most {
			b.file.Close()
			b.file = nil
		}
		return b, err
	})
	w.unreadable(d.path, err)

	for _, entry := range got.entries {
		w.enqueue(d, filepath.Join(d.path, entry.Name()), entry)
	}
	d.file = got.file
	if d.file != nil {
		d.queue = append(d.queue, d)
	}
	return len(got.entries)
}

// unreadable notes an error, unless the path is gone or is already listed as hanging.
func (s *scanner) unreadable(path string, err error) {
	isIt := func(expected error) bool { return errors.Is(err, expected) }
	if !slices.ContainsFunc([]error{nil, io.EOF, fs.ErrNotExist, syscall.ENOTDIR, errStalled}, isIt) {
		s.omit("%s: %v", s.machinePath(path), err)
	}
}

func (d *directory) close() {
	d.file.Close() // a nil file is only an error
	for _, below := range d.queue {
		if below != d {
			below.close()
		}
	}
}

// unfinished returns up to "most" directories that together contain everything below d that was not visited.
func (d *directory) unfinished(most int) (paths []string) {
	if len(d.queue) > most || slices.Contains(d.queue, d) {
		return []string{d.path}
	}
	for _, below := range d.queue {
		paths = append(paths, below.unfinished(most/len(d.queue))...)
	}
	return paths
}

// noteUnfinished records what a walk did not reach. The suffix is searchOnly or empty.
func (s *scanner) noteUnfinished(trees []*directory, suffix string) {
	for _, tree := range trees {
		// The list for comparing scans is precise. The one for people is short, and seldom differs between scans.
		for _, path := range tree.unfinished(256) {
			s.unreached = append(s.unreached, s.machinePath(path)+suffix)
		}
		for _, path := range tree.unfinished(3) {
			if suffix != searchOnly || s.canGivePrivileges(path) {
				s.stoppedIn = append(s.stoppedIn, s.machinePath(path))
			}
		}
	}
}

// canGivePrivileges reports whether a setuid bit, a capability or a device would work anywhere below a directory. None
// does on a mount with nosuid and nodev, so that is how a host with very many files gets a complete scan.
func (s *scanner) canGivePrivileges(dir string) bool {
	const inert = unix.MS_NOSUID | unix.MS_NODEV // statfs uses the same bits
	own, err := s.stalls.guarded(dir, func() (st unix.Statfs_t, err error) {
		err = unix.Statfs(dir, &st)
		return st, err
	})
	mounts, unlisted := system.Mounts()
	return err != nil || unlisted != nil || own.Flags&inert != inert || slices.ContainsFunc(mounts, func(m system.Mount) bool {
		return isBelowAny(m.Point, []string{dir}) && m.Flags&inert != inert
	})
}
