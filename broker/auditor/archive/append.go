package archive

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// ErrTaken means that a new period cannot be written, because the archive already has one of its files, with content
// that does not match the audit log.
var ErrTaken = errors.New("the file already exists with different content")

// Append copies events into the archive as a new period, which ends at the given log size. The size must be one of
// Ends.Sizes. The audit log must have been verified, and must begin with the events that are already archived.
//
// Each file is verified against the checkpoint before it is written, and read back afterwards. If a concurrent writer
// finishes first, the archive keeps that writer's period, which may end at a different event.
func (a *Archive) Append(ctx context.Context, auditLog logtree.Source, signed logtree.Signed, size uint64) error {
	w, p, err := a.begin(auditLog, signed, size, false)
	if err != nil {
		return err
	}

	from, err := a.Snapshot(ctx, a.Newest())
	if err != nil {
		return err
	}
	d, err := newDeriver(from)
	if err == nil {
		err = w.copy(ctx, p, d.add)
	}
	if err != nil {
		return err
	}

	c, files, err := d.finish()
	if err != nil {
		return err
	}
	return w.finish(ctx, p, c, files)
}

func (a *Archive) begin(auditLog logtree.Source, signed logtree.Signed, size uint64, isLost bool) (writer, Period, error) {
	before := a.Newest()
	if size <= before.Size || (size-before.Size > maxSpan && !isLost) {
		return writer{}, Period{}, fmt.Errorf("a period cannot span the events %d to %d", before.Size, size)
	}
	return writer{a, tiles.Cached(auditLog, logtree.Width), signed.LogHead, sums{}}, Period{Format: format, Deployment: a.chain.Deployment(),
		Number: before.Number + 1, First: before.Size, Lost: isLost, Size: size,
		Checkpoint: string(signed.Text)}, nil
}

// writer writes one period.
type writer struct {
	*Archive
	auditLog logtree.Source
	head     statement.LogHead
	sums     sums
}

// copy copies a period's event bundles and hash tiles into the archive. It then reads them back, and passes each stored
// event to the take function.
func (w writer) copy(ctx context.Context, p Period, take func(leaf []byte) error) error {
	for paths := range slices.Chunk(p.auditLogFiles(), atOnce) {
		if err := w.copySome(ctx, paths, take); err != nil {
			return err
		}
	}
	return nil
}

func (w writer) copySome(ctx context.Context, paths []string, take func(leaf []byte) error) error {
	stored := make([][]byte, len(paths))
	err := forEach(len(paths), func(i int) error {
		data, err := w.auditLog(paths[i])
		if err == nil {
			err = tiles.CheckFile(w.auditLog, w.head, paths[i], data)
		}
		if err == nil {
			stored[i], err = w.put(ctx, storedName(paths[i]), data)
		}
		return err
	})
	if err != nil {
		return err
	}

	for i, path := range paths {
		w.sums[storedName(path)] = statement.HashOf(stored[i])
		if storedName(path) == path {
			continue
		}

		leaves, err := tiles.InflateLeaves(stored[i], logtree.Width)
		for ; err == nil && len(leaves) > 0; leaves = leaves[1:] {
			err = take(leaves[0])
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// finish writes the files that are derived from the events, and then the manifest.
func (w writer) finish(ctx context.Context, p Period, c *carryover.Snapshot, files map[string][]byte) error {
	proof, err := tlog.ProveTree(int64(w.head.Size), int64(p.Size), logtree.ProvenHashes(w.head, w.auditLog))
	if err != nil {
		return err
	}
	for _, hash := range proof {
		p.Proof = append(p.Proof, statement.Hash(hash))
	}
	p.Root = c.Edge().Root
	p.Until = c.Until()
	p.Carryover = statement.HashOf(c.Bytes())
	if err := p.checkProof(w.chain); err != nil {
		return fmt.Errorf("the archived events are not the start of this audit log: %w", logtree.ErrForked)
	}

	for _, base := range p.derivedFiles() {
		stored, err := w.put(ctx, p.file(base), files[base])
		if err != nil {
			return err
		}
		w.sums[p.file(base)] = statement.HashOf(stored)
	}

	list, err := w.put(ctx, p.file(sumsFile), w.sums.encode(p))
	if err != nil {
		return err
	}
	p.Sums = statement.HashOf(list)
	return w.close(ctx, p)
}

// put makes sure that a file holds the content, and returns its bytes as they were read back.
func (a *Archive) put(ctx context.Context, name string, content []byte) ([]byte, error) {
	stored := content
	if strings.HasSuffix(name, tiles.GzipSuffix) {
		stored = compress(content)
	}
	stored, wasThere, err := a.create(ctx, name, stored)
	if err != nil {
		return nil, err
	}

	held, _ := reader(func(string) ([]byte, error) { return stored, nil }).content(name) // after an error, the comparison below fails
	switch {
	case bytes.Equal(held, content):
		return stored, nil
	case wasThere:
		return nil, Damage{faultIn(name, ErrTaken)}
	}
	return nil, Damage{faultIn(name, errors.New("the data read back differs from the data written"))}
}

// create creates a file unless it exists, and in either case reads it back.
func (a *Archive) create(ctx context.Context, name string, data []byte) (stored []byte, wasThere bool, err error) {
	err = a.place.Create(ctx, name, data)
	wasThere = errors.Is(err, fs.ErrExist)
	if err != nil && !wasThere {
		return nil, false, fmt.Errorf("writing %s: %w", name, err)
	}
	if stored, err = a.place.Read(ctx, name, limitOf(name)); err != nil {
		return nil, false, fmt.Errorf("reading %s back: %w", name, err)
	}
	return stored, wasThere, nil
}

func compress(content []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(content) // writes to a bytes.Buffer cannot fail
	_ = w.Close()
	return out.Bytes()
}

func (a *Archive) close(ctx context.Context, p Period) error {
	manifest, err := p.encode()
	if err == nil {
		manifest, _, err = a.create(ctx, ManifestName(p.Number), manifest)
	}
	if err != nil {
		return err
	}
	if err := a.add(manifest, p.Number); err != nil {
		return Damage{faultIn(ManifestName(p.Number), err)}
	}
	return nil
}
