package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditor/archive/store"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

const (
	atOnce  = 8             // how many files are read or written in parallel
	maxFile = 1<<31 - 1<<20 // file size limit in bytes, compressed or not; fits in an int on every platform
)

// limitOf returns the size limit of a file in bytes, which applies both before and after decompression.
func limitOf(name string) int {
	switch isBundle, err := tiles.CheckPath(strings.TrimSuffix(name, tiles.GzipSuffix)); {
	case err != nil:
		return maxFile
	case isBundle:
		return tiles.MaxBundle
	}
	return logtree.Width * len(statement.Hash{})
}

// Archive is an opened archive of the audit log. It lists the periods that existed when it was opened. It is not safe
// for concurrent use, but the function that its Source method returns is.
type Archive struct {
	place   store.Place
	chain   policy.Chain
	periods []Period       // oldest first; none is missing unless Open returned an error
	links   map[int]*links // cache of linksOf, by period number
	// The events of lost periods that survive as copies in those periods' snapshots, by log index. linksOfLost fills
	// this map.
	kept map[uint64][]byte
}

// Damage is an error that lists the files of an archive that are altered, truncated or missing.
type Damage []*tiles.Fault

// Error names the first file.
func (d Damage) Error() string {
	if len(d) == 1 {
		return d[0].Error()
	}
	return fmt.Sprintf("%v (and %d more)", d[0], len(d)-1)
}

// Is reports whether the first fault matches the given error.
func (d Damage) Is(cause error) bool { return errors.Is(d[0], cause) }

func (d Damage) orNil() error {
	if len(d) == 0 {
		return nil
	}
	return d
}

var errMissing = errors.New("it is missing")

// faultIn turns an error about an archive file into a Fault. It hides fs.ErrNotExist, because a file missing from the
// archive is damage. Callers of an logtree.Source would take that error to mean that the audit log simply has no such
// file.
func faultIn(name string, err error) *tiles.Fault {
	if errors.Is(err, fs.ErrNotExist) {
		err = errMissing
	}
	return &tiles.Fault{Where: name, Index: tiles.NoIndex, Why: err.Error(), Err: err}
}

// Open opens an archive, and reads and verifies the manifest of each period. If some manifests are missing or altered,
// it returns an error of type Damage together with an Archive of the intact periods. Use such an Archive only to call
// Verify.
func Open(ctx context.Context, at store.Place, chain policy.Chain) (*Archive, error) {
	numbers, err := listManifests(ctx, at)
	if err != nil {
		return nil, err
	}

	texts := make([][]byte, len(numbers))
	err = forEach(len(numbers), func(i int) (err error) {
		if texts[i], err = at.Read(ctx, ManifestName(numbers[i]), maxManifest); errors.Is(err, store.ErrTooLarge) {
			return nil // Continue. The oversized manifest fails to parse below, and is then reported as damaged.
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	a := &Archive{place: at, chain: chain, links: map[int]*links{}, kept: map[uint64][]byte{}}
	next := 1
	var damage Damage
	for i, number := range numbers {
		for ; next < number; next++ {
			damage = append(damage, faultIn(ManifestName(next), errMissing))
		}
		if err := a.add(texts[i], number); err != nil {
			damage = append(damage, faultIn(ManifestName(number), err))
		}
		next++
	}
	return a, damage.orNil()
}

func listManifests(ctx context.Context, at store.Place) (numbers []int, err error) {
	names, err := at.List(ctx, manifestFolder)
	for _, name := range names {
		n, _ := strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(name, manifestFolder+"/"), ".json"))
		if n > 0 && n < 1e6 && name == ManifestName(n) {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

func forEach(n int, do func(i int) error) error {
	group, failed := errgroup.WithContext(context.Background())
	group.SetLimit(atOnce)
	for i := 0; i < n && failed.Err() == nil; i++ {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

func (a *Archive) add(manifest []byte, number int) error {
	p, err := parsePeriod(manifest, number, a.chain)
	if err != nil {
		return err
	}
	if before := a.Newest(); before.Number == number-1 && before.Size != p.First {
		return fmt.Errorf("it was altered: it begins at event %d instead of %d", p.First, before.Size)
	}
	a.periods = append(a.periods, p)
	return nil
}

// Periods returns the periods, oldest first.
func (a *Archive) Periods() []Period { return slices.Clone(a.periods) }

// Newest returns the newest period; the zero Period if there is none.
func (a *Archive) Newest() Period { return a.Within(logtree.MaxSize) }

// Within returns the newest period that ends at or before the given audit log size, or the zero Period if there is
// none.
func (a *Archive) Within(size uint64) Period {
	for _, p := range slices.Backward(a.periods) {
		if p.Size <= size {
			return p
		}
	}
	return Period{}
}

// Around returns the first period with an event at or after a time, and the period before it. Either may be the zero
// Period. It relies on the times in the manifests, which are unverified.
func (a *Archive) Around(at statement.Time) (before, first Period) {
	for _, p := range a.periods {
		if p.Until >= at {
			return before, p
		}
		before = p
	}
	return before, Period{}
}

// CheckHas checks that the archive has all the events that the brokers have deleted, given their number. If not, it
// returns an error of type Damage.
func (a *Archive) CheckHas(dropped uint64) error {
	if newest := a.Newest(); newest.Size < dropped {
		return Damage{faultIn(ManifestName(newest.Number+1), fmt.Errorf("%w: the archive has %d events, but brokers "+
			"have dropped the first %d",
			errMissing, newest.Size, dropped))}
	}
	return nil
}

// CheckAgrees returns logtree.ErrForked unless an audit log begins with the archived events. It ignores periods that end
// after head.
func (a *Archive) CheckAgrees(auditLog logtree.Source, head statement.LogHead) error {
	return logtree.Extends(auditLog, a.Within(head.Size).LogHead, head)
}

// Source returns a function that reads the archive's event bundles and full hash tiles, without verifying them. That
// function's errors have the type Damage.
func (a *Archive) Source(ctx context.Context) logtree.Source {
	files := sourceOf(a.reader(ctx))
	return func(path string) ([]byte, error) {
		for _, p := range a.periods {
			if p.Lost && storedName(path) != path && tiles.IsBefore(p.Size, path) && !tiles.IsBefore(p.First, path) {
				return nil, Damage{p.lostFault()}
			}
		}
		return files(path)
	}
}

// reader is a function that reads a file from the archive, without decompressing it.
type reader func(name string) ([]byte, error)

func (a *Archive) reader(ctx context.Context) reader {
	return func(name string) ([]byte, error) { return a.place.Read(ctx, name, limitOf(name)) }
}

// content reads a file and decompresses it if necessary. Any error has the type Damage, and names the file.
func (read reader) content(name string) ([]byte, error) {
	data, err := read(name)
	if err == nil && strings.HasSuffix(name, tiles.GzipSuffix) {
		data, err = tiles.Inflate(data, limitOf(name))
	}
	if err != nil {
		return nil, Damage{faultIn(name, err)}
	}
	return data, nil
}

func sourceOf(read reader) logtree.Source {
	files := func(path string) ([]byte, error) { return read.content(storedName(path)) }
	return tiles.Cached(files, logtree.Width)
}

// Snapshot returns the archive snapshot that a period's manifest names, or nil for the zero Period.
func (a *Archive) Snapshot(ctx context.Context, p Period) (*carryover.Snapshot, error) {
	if p.Number == 0 {
		return nil, nil
	}
	data, err := a.reader(ctx).content(p.file(snapshotFile))
	if err != nil {
		return nil, err
	}
	return p.parseSnapshot(data, p.file(snapshotFile))
}

// parseSnapshot parses the period's archive snapshot, and checks it against the manifest. After a mismatch, either
// file could be the damaged one, so the "blamed" argument says which file the error names.
func (p Period) parseSnapshot(data []byte, blamed string) (*carryover.Snapshot, error) {
	c, err := carryover.Parse(data)
	if err != nil {
		return nil, Damage{faultIn(p.file(snapshotFile), err)}
	}
	if !c.IsNamedBy(p.Statement(statement.Head{})) {
		return nil, Damage{faultIn(blamed, fmt.Errorf("it was altered: the manifest and the archive snapshot of "+
			"period %d do not match", p.Number))}
	}
	return c, nil
}

// Statement returns the message that an operator signs to let brokers drop the events up to the end of this period.
func (p Period) Statement(head statement.Head) statement.Archive {
	return statement.Archive{Head: head, Size: p.Size, Root: p.Root, Until: p.Until, Carryover: p.Carryover}
}
