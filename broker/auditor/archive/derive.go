package archive

import (
	"encoding/json/v2"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
)

// deriver computes a period's archive snapshot and its two index files from the period's events.
type deriver struct {
	builder *carryover.Builder
	indexer *indexer
}

func newDeriver(from *carryover.Snapshot) (d deriver, err error) {
	if d.builder, err = carryover.NewBuilder(from); err == nil {
		d.indexer, err = newIndexer(from)
	}
	return d, err
}

func (d deriver) add(leaf []byte) error {
	e, err := event.DecodeUnchecked(leaf)
	if err != nil {
		return err
	}
	d.indexer.add(e)
	return d.builder.Add(leaf)
}

// finish returns the archive snapshot, and the contents of the snapshot file and both index files, by file name.
func (d deriver) finish() (*carryover.Snapshot, map[string][]byte, error) {
	c, err := d.builder.Snapshot()
	if err != nil {
		return nil, nil, err
	}
	files := map[string][]byte{snapshotFile: c.Bytes()}
	threads, links := d.indexer.finish()
	if files[threadsFile], err = json.Marshal(threads); err == nil {
		files[linksFile], err = json.Marshal(links, json.Deterministic(true))
	}
	return c, files, err
}
