package publish

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// verifyLog verifies an audit log as an auditor does.
func verifyLog(t *testing.T, d *brokertest.Deployment, source logtree.Source, others ...logtree.Signed) (logtree.Signed,
	error) {
	t.Helper()
	text, err := source(logtree.PathCheckpoint)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := logtree.Open(text, d.Chain.Deployment(), d.Chain.Current().LogKeys())
	if err != nil {
		t.Fatal(err)
	}
	_, err = verifylog.Verify(verifylog.AuditLog{Source: source, Signed: signed, Others: others, Pinned: d.Chain,
		Now: brokertest.Now()}, nil)
	return signed, err
}

func files(t *testing.T, dir string) []string {
	t.Helper()
	var names []string
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if !entry.IsDir() {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// TestPublishedAuditLogRecoversFromRestartsAndDamage publishes in steps. After each step the record is sound, has no
// file too many, and begins with what was signed before.
func TestPublishedAuditLogRecoversFromRestartsAndDamage(t *testing.T) {
	d := brokertest.New(t, nil)
	log := logtest.NewLive(t, d)
	dir := filepath.Join(t.TempDir(), "record")
	open := func() *Publisher {
		return &Publisher{Dir: dir, Key: d.LogKey, Events: log, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	}
	publisher := open()
	seen := []logtree.Signed{}
	damage := map[int]func(){
		2: func() { publisher = open() },
		3: func() { must(t, os.RemoveAll(filepath.Join(dir, "tile"))) },
		4: func() {
			must(t, os.WriteFile(filepath.Join(dir, "tile/0/000"), []byte("rubbish"), 0o600))
			publisher = open()
		},
		5: func() { must(t, os.WriteFile(filepath.Join(dir, "checkpoint"), nil, 0o600)); publisher = open() },
		6: func() {
			must(t, os.WriteFile(filepath.Join(dir, "tile/0/001.p/9"), []byte("left by a crash"), 0o600))
			publisher = open()
		},
	}
	for step, n := range []int{0, 1, 60, 250, 0, 0, 1} {
		log.AddRefusals(d, n)
		if harm := damage[step]; harm != nil {
			harm()
		}
		must(t, publisher.Once())
		if step == 4 { // a file of long ago is looked at when somebody asks for it
			if _, err := publisher.Read("tile/0/000"); broker.KindOf(err) != broker.Unavailable {
				t.Errorf("rubbish is handed out: %v", err)
			}
			must(t, publisher.Once())
		}
		signed, err := verifyLog(t, d, publisher.Read, seen...)
		if err != nil || signed.Size != uint64(len(log.Leaves)) {
			t.Fatalf("step %d: %d of %d events: %v", step, signed.Size, len(log.Leaves), err)
		}
		seen = append(seen, signed)
		if _, err := verifyLog(t, d, tiles.FromFS(os.DirFS(dir))); err != nil {
			t.Errorf("step %d: a copy of the directory: %v", step, err)
		}
	}
	want := []string{"checkpoint", "tile/0/000", "tile/0/001.p/57", "tile/1/000.p/1", "tile/entries/000",
		"tile/entries/001.p/57"}
	if got := files(t, dir); !slices.Equal(got, want) {
		t.Errorf("files %v, want %v", got, want)
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestBrokerRefusesToSignLogContradictingEarlierCheckpoint replaces the event log under a record, as when a broker's
// disk was restored or rewritten.
func TestBrokerRefusesToSignLogContradictingEarlierCheckpoint(t *testing.T) {
	d := brokertest.New(t, nil)
	honest := logtest.NewLive(t, d)
	other := logtest.NewLive(t, d)
	honest.AddRefusals(d, 20)
	other.AddRefusals(d, 40)
	publisher := &Publisher{Dir: t.TempDir(), Key: d.LogKey, Events: honest,
		Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	must(t, publisher.Once())
	before, err := publisher.Read(logtree.PathCheckpoint)
	must(t, err)
	publisher.Events = other
	if err := publisher.Once(); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("another log: %v", err)
	}
	again := &Publisher{Dir: publisher.Dir, Key: d.LogKey, Events: other, Log: publisher.Log}
	if err := again.Once(); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("another log, after a restart: %v", err)
	}
	short := logtest.NewLive(t, d)
	back := &Publisher{Dir: publisher.Dir, Key: d.LogKey, Events: short, Log: publisher.Log}
	if err := back.Once(); !errors.Is(err, logtree.ErrShrunk) {
		t.Errorf("an older log, put back: %v", err)
	}
	after, err := again.Read(logtree.PathCheckpoint)
	if err != nil || string(after) != string(before) {
		t.Errorf("it signed %q after %q: %v", after, before, err)
	}
}

func TestNewLogKeySignsOnlyWhatExtendsTheFormerKeysCheckpoint(t *testing.T) {
	d := brokertest.New(t, nil)
	honest, other := logtest.NewLive(t, d), logtest.NewLive(t, d)
	honest.AddRefusals(d, 20)
	other.AddRefusals(d, 40)
	former := &Publisher{Dir: t.TempDir(), Key: d.LogKey, Events: honest, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	must(t, former.Once())

	key := signtest.NewType(ssh.KeyAlgoMLDSA44, "log")
	forked := &Publisher{Dir: former.Dir, Key: key, Events: other, Log: former.Log}
	if err := forked.Once(); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("another log: %v", err)
	}
	if text, err := forked.Read(logtree.PathCheckpoint); err == nil {
		t.Errorf("it serves the former key's checkpoint: %s", text)
	}
	same := &Publisher{Dir: former.Dir, Key: key, Events: honest, Log: former.Log}
	must(t, same.Once())
	text, err := same.Read(logtree.PathCheckpoint)
	must(t, err)
	if _, err := logtree.Open(text, d.Chain.Deployment(), map[statement.BrokerName]statement.Key{"b1": signtest.Public(key)}); err != nil {
		t.Errorf("the new key has not signed: %v", err)
	}
}

// TestAuditLogVerificationIdentifiesFileWithFlippedByte changes one byte of a stored record at a time, in entries,
// tiles and the checkpoint. The fault must name the right file.
func TestAuditLogVerificationIdentifiesFileWithFlippedByte(t *testing.T) {
	d := brokertest.New(t, nil)
	log := logtest.NewLive(t, d)
	log.AddRefusals(d, 280)
	publisher := &Publisher{Dir: t.TempDir(), Key: d.LogKey, Events: log, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	must(t, publisher.Once())
	named := map[string]int{}
	flips := 1000
	if !soak.On {
		flips = 200
	}
	for i := range flips {
		name := flipByte(t, publisher.Dir, i, func(name string) {
			text, err := os.ReadFile(filepath.Join(publisher.Dir, logtree.PathCheckpoint))
			must(t, err)
			source := tiles.FromFS(os.DirFS(publisher.Dir))
			signed, err := logtree.Open(text, d.Chain.Deployment(), d.Chain.Current().LogKeys())
			if err == nil {
				_, err = tiles.ReadAfter(tiles.Edge{}, source, signed.LogHead, func(uint64, []byte) {})
			}
			var wrong *tiles.Fault
			if err == nil || errors.As(err, &wrong) != (name != logtree.PathCheckpoint) || (wrong != nil &&
				wrong.Where != name) {
				t.Errorf("flip %d in %s: %v", i, name, err)
			}
		})
		named[strings.Split(name, ".p/")[0]]++
	}
	t.Log(named)
	if len(named) != 6 {
		t.Errorf("only these files were changed: %v", named)
	}
}

// A partial tile that was served once comes from memory until the next checkpoint, whatever happens to its file.
func TestPartlyFilledMerkleTreeFileIsReadFromDiskOncePerCheckpoint(t *testing.T) {
	d := brokertest.New(t, nil)
	log := logtest.NewLive(t, d)
	publisher := &Publisher{Dir: t.TempDir(), Key: d.LogKey, Events: log, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	must(t, publisher.Once())
	path := fmt.Sprintf("tile/0/000.p/%d", len(log.Leaves))
	want, err := publisher.Read(path)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(publisher.Dir, path), make([]byte, len(want)), 0o600))
	if got, err := publisher.Read(path); err != nil || !slices.Equal(got, want) {
		t.Errorf("with its file altered: %x, %v", got, err)
	}
	log.AddRefusals(d, 1)
	must(t, publisher.Once())
	if _, kept := publisher.partialTiles.Load(path); kept {
		t.Error("the tile of the last checkpoint is still in memory")
	}
	_, err = verifyLog(t, d, publisher.Read)
	must(t, err)
}
