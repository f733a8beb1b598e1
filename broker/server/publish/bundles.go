package publish

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"sort"
	"syscall"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/logtree"
)

// Bundles gives access to the event log's bundles, which are compressed groups of consecutive events. A bundle is
// "sealed" once it is full and has its own file.
//
// As soon as the event log has sealed any bundle, Publisher takes all bundles from here, instead of compressing events
// itself. It publishes a sealed bundle as a hard link to the event log's file. That cannot harm the event log, because
// Publisher only replaces or deletes its files, and never modifies them in place.
type Bundles interface {
	// SealedBundles returns the range [first, end) of bundles that have a file.
	SealedBundles() (first, end uint64)
	// Bundle returns events [0, width) of bundle n as gzip data, or else the path of a file with the whole bundle.
	Bundle(n, width uint64) (data []byte, path string, err error)
}

func (r *Publisher) sealedBundles() (first, end uint64) {
	if r.Bundles == nil {
		return 0, 0
	}
	return r.Bundles.SealedBundles()
}

// growCompressed extends the published files to the given number of events, like growBundle. It reuses the compressed
// data that the event log already has.
//
// It normally reads only the new events. The first call also rereads the earlier events of the last, unfinished bundle,
// to check that the published files match them.
func (r *Publisher) growCompressed(size uint64) error {
	n := r.head.Size / logtree.Width
	first := r.head.Size
	if !r.compared {
		first = tiles.First(first)
	}
	events, _, err := r.Events.Events(first, int(size-first))
	if err != nil {
		return err
	}

	head, files, err := tiles.GrowTiles(r.head, r.files(), first, events)
	if err != nil || head == r.head {
		return err
	}
	if err := errors.Join(r.writeAll(files), r.linkSealed(n)); err != nil {
		return err
	}
	if err := r.writeBundle(n, head.Size-n*logtree.Width); err != nil {
		return err
	}

	r.head = head
	r.compared = true
	return nil
}

// writeBundle publishes bundle number n, a group of consecutive events, as a gzip file. If the event log already has a
// file for the bundle, it links to that file. It then removes any uncompressed copy of the bundle.
func (r *Publisher) writeBundle(n, width uint64) error {
	data, sealed, err := r.Bundles.Bundle(n, width)
	switch {
	case err != nil:
	case sealed != "":
		width = logtree.Width
		err = link(sealed, r.bundlePath(n, width)+tiles.GzipSuffix)
	default:
		err = r.write(tiles.BundlePath(n, width)+tiles.GzipSuffix, data)
	}
	if err != nil {
		return err
	}
	return atomicfile.RemoveNoSync(r.bundlePath(n, width))
}

func (r *Publisher) bundlePath(n, width uint64) string {
	return r.path(tiles.BundlePath(n, width))
}

// linkSealed replaces the published copies of full ("sealed") bundles of events with hard links to the event log's own
// files. It handles the bundles whose numbers are below end.
//
// After a restart, it finds where to continue with a binary search. That works because bundles are always linked in
// order.
func (r *Publisher) linkSealed(end uint64) error {
	first, sealed := r.sealedBundles()
	end = min(end, sealed)
	if r.linked == 0 && first < end {
		r.linked = first + uint64(sort.Search(int(end-first), func(i int) bool { return !r.isLinked(first + uint64(i)) }))
	}
	for n := max(r.linked, first); n < end; n++ {
		if err := r.writeBundle(n, logtree.Width); err != nil {
			return err
		}
		r.linked = n + 1
	}
	return nil
}

// isLinked reports whether the published file for bundle n is already a hard link to the event log's file, or a copy on
// another file system. The bundle's uncompressed file must also be gone.
func (r *Publisher) isLinked(n uint64) bool {
	_, sealed, _ := r.Bundles.Bundle(n, logtree.Width)
	path := r.bundlePath(n, logtree.Width)
	var theirs, ours, plain syscall.Stat_t
	if syscall.Stat(sealed, &theirs) != nil || syscall.Stat(path+tiles.GzipSuffix, &ours) != nil ||
		syscall.Stat(path, &plain) == nil {
		return false
	}
	return (ours.Dev == theirs.Dev && ours.Ino == theirs.Ino) || (ours.Dev != theirs.Dev && ours.Size == theirs.Size)
}

// link replaces path by a hard link to a file, or by a copy where the file system refuses that.
func link(file, path string) error {
	temp := path + ".tmp"
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), atomicfile.RemoveNoSync(temp)); err != nil {
		return err
	}
	if os.Link(file, temp) == nil {
		// Remove temp afterwards, because Rename leaves it in place if path is already a link to the same file.
		return errors.Join(os.Rename(temp, path), atomicfile.RemoveNoSync(temp))
	}

	from, err := os.Open(file)
	if err != nil {
		return err
	}
	defer from.Close()
	return atomicfile.WriteStream(path, 0o600, func(to *os.File) error {
		_, err := io.Copy(to, from)
		return err
	})
}
