package publish

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"sort"
	"syscall"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/tiles"
)

// Bundles gives access to the event log's compressed bundles of events. Once the event log has sealed a bundle,
// Publisher takes all bundles from here and compresses nothing itself. It publishes a sealed bundle as a hard link to
// the event log's file. Publisher never modifies a file in place, so replacing or deleting published files cannot
// damage the event log.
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

// growCompressed extends the published files like growBundle, but reuses the bundles of events that the event log has
// already compressed. The first call reads all events of the current bundle, to check that the published files match
// them. Later calls read only the new events.
func (r *Publisher) growCompressed(size uint64) error {
	n := r.head.Size / audit.Width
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
	if err := r.writeBundle(n, head.Size-n*audit.Width); err != nil {
		return err
	}

	r.head = head
	r.compared = true
	return nil
}

// writeBundle writes or links a bundle's compressed file, and removes its plain one.
func (r *Publisher) writeBundle(n, width uint64) error {
	data, sealed, err := r.Bundles.Bundle(n, width)
	switch {
	case err != nil:
	case sealed != "":
		width = audit.Width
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

// linkSealed replaces the published copy of each finished ("sealed") bundle of events with a hard link to the event
// log's own file. It stops before bundle number end. Bundles are linked in order, so after a restart a binary search
// finds the first that is not linked yet.
func (r *Publisher) linkSealed(end uint64) error {
	first, sealed := r.sealedBundles()
	end = min(end, sealed)
	if r.linked == 0 && first < end {
		r.linked = first + uint64(sort.Search(int(end-first), func(i int) bool { return !r.isLinked(first + uint64(i)) }))
	}
	for n := max(r.linked, first); n < end; n++ {
		if err := r.writeBundle(n, audit.Width); err != nil {
			return err
		}
		r.linked = n + 1
	}
	return nil
}

// isLinked reports whether writeBundle has finished linking or copying sealed bundle n.
func (r *Publisher) isLinked(n uint64) bool {
	_, sealed, _ := r.Bundles.Bundle(n, audit.Width)
	path := r.bundlePath(n, audit.Width)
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
	return atomicfile.WriteStream(path, 0o600, func(to io.Writer) error {
		_, err := io.Copy(to, from)
		return err
	})
}
