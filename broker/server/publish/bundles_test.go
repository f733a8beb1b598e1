package publish

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/cluster/storage"
)

// sealingLog is a logtest.Live whose events are also stored in a real event log on disk.
type sealingLog struct {
	*logtest.Live
	t      testing.TB
	stored *storage.EventLog
	dir    string
}

func newSealingLog(t *testing.T, d *brokertest.Deployment) sealingLog {
	l := sealingLog{t: t, Live: logtest.NewLive(t, d), dir: t.TempDir()}
	var err error
	l.stored, err = storage.OpenEvents(l.dir)
	must(t, err)
	t.Cleanup(func() { must(t, l.stored.Close()) })
	return l
}

func (l sealingLog) growTo(d *brokertest.Deployment, size int) {
	l.AddRefusals(d, size-len(l.Leaves))
	must(l.t, l.stored.Append(0, l.Leaves))
}

func (l sealingLog) seal() {
	for l.stored.NeedsCompaction() {
		must(l.t, l.stored.Compact())
	}
}

func (l sealingLog) publisher(d *brokertest.Deployment, dir string) *Publisher {
	return &Publisher{Dir: dir, Key: d.LogKey, Events: l.Live, Bundles: l.stored,
		Log: slog.New(slog.NewTextHandler(l.t.Output(), nil))}
}

// wantBundles publishes the audit log, and verifies it both as served and as stored on disk. It also checks the names
// of the bundle files.
func (l sealingLog) wantBundles(t *testing.T, publisher *Publisher, want ...string) {
	t.Helper()
	must(t, publisher.Once())
	for _, source := range []logtree.Source{publisher.Read, tiles.FromFS(os.DirFS(publisher.Dir))} {
		_, err := tiles.ReadAfter(tiles.Edge{}, source, publisher.newest.Load().LogHead, func(uint64, []byte) {})
		must(t, err)
	}
	if size := publisher.newest.Load().Size; size != uint64(len(l.Leaves)) {
		t.Errorf("%d of %d events are published", size, len(l.Leaves))
	}
	if got := files(t, filepath.Join(publisher.Dir, "tile/entries")); !slices.Equal(got, want) {
		t.Errorf("bundles %v, want %v", got, want)
	}
}

func (l sealingLog) isLink(t *testing.T, publisher *Publisher, name string) bool {
	t.Helper()
	sealed, err := os.Stat(filepath.Join(l.dir, storage.EventsDir, name))
	must(t, err)
	published, err := os.Stat(filepath.Join(publisher.Dir, "tile/entries", name))
	must(t, err)
	return os.SameFile(sealed, published)
}

func TestPublishedAuditLogIsRepairedFromBrokersCompressedEventFiles(t *testing.T) {
	d := brokertest.New(t, nil)
	log := newSealingLog(t, d)
	dir := filepath.Join(log.dir, "record")
	publisher := log.publisher(d, dir)
	first := filepath.Join(dir, "tile/entries/000.gz")
	log.growTo(d, 260)
	log.wantBundles(t, publisher, "000", "001.p/4")
	log.seal()
	log.wantBundles(t, publisher, "000.gz", "001.p/4")
	log.growTo(d, 270)
	log.wantBundles(t, publisher, "000.gz", "001.p/14.gz")
	log.growTo(d, 515)
	log.wantBundles(t, publisher, "000.gz", "001.gz", "002.p/3.gz")
	if _, err := publisher.Read("tile/entries/001.p/14"); err != nil {
		t.Errorf("the bundle of an earlier checkpoint: %v", err)
	}
	log.seal()
	for name, harm := range map[string]func(){
		"a restart":             func() { publisher = log.publisher(d, dir) },
		"the record is deleted": func() { must(t, os.RemoveAll(dir)); publisher = log.publisher(d, dir) },
		"a kill left the plain bundle": func() {
			data, err := publisher.files()("tile/entries/001")
			must(t, err)
			must(t, os.WriteFile(filepath.Join(dir, "tile/entries/001"), data, 0o600))
			publisher = log.publisher(d, dir)
		},
		"a bundle is replaced": func() {
			must(t, os.Remove(first))
			must(t, os.WriteFile(first, []byte("rubbish"), 0o600))
			if _, err := publisher.Read("tile/entries/000"); broker.KindOf(err) != broker.Unavailable {
				t.Errorf("rubbish is handed out: %v", err)
			}
		},
	} {
		harm()
		log.wantBundles(t, publisher, "000.gz", "001.gz", "002.p/3.gz")
		if !log.isLink(t, publisher, "000.gz") || !log.isLink(t, publisher, "001.gz") {
			t.Errorf("%s: a sealed bundle is stored twice", name)
		}
	}

	elsewhere, err := os.MkdirTemp("/dev/shm", "record")
	must(t, err)
	defer os.RemoveAll(elsewhere)
	log.wantBundles(t, log.publisher(d, elsewhere), "000.gz", "001.gz", "002.p/3.gz") // on another file system
}
