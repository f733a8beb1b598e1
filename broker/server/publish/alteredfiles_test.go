package publish

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/protocol/logtree"
)

// TestTamperedAuditLogFilesAreNotServed alters one byte at a time under a running record. A reader gets the signed
// content or an error, and the next Publish repairs the file.
func TestTamperedAuditLogFilesAreNotServed(t *testing.T) {
	d := brokertest.New(t, nil)
	log := logtest.NewLive(t, d)
	log.AddRefusals(d, 300)
	publisher := &Publisher{Dir: t.TempDir(), Key: d.LogKey, Events: log, Log: slog.New(slog.DiscardHandler)}
	must(t, publisher.Once())
	want := map[string][]byte{}
	for _, name := range files(t, publisher.Dir) {
		data, err := publisher.Read(name)
		must(t, err)
		want[name] = data
	}
	flips := 300
	refused := 0
	if !soak.On {
		flips = 60
	}
	for i := range flips {
		flipByte(t, publisher.Dir, i, func(altered string) {
			for name, whole := range want {
				data, err := publisher.Read(name)
				if err == nil && !bytes.Equal(data, whole) {
					t.Errorf("flip %d in %s: %s is served altered", i, altered, name)
				}
				if err != nil && broker.KindOf(err) != broker.Unavailable {
					t.Errorf("flip %d in %s: %s: %v", i, altered, name, err)
				}
				if err != nil {
					refused++
				}
			}
			if altered == logtree.PathCheckpoint {
				return // the one in memory is handed out, and the next one written over it
			}
			must(t, publisher.Once())
			if data, err := os.ReadFile(filepath.Join(publisher.Dir, altered)); err != nil ||
				!bytes.Equal(data, want[altered]) {
				t.Errorf("flip %d in %s was not repaired: %v", i, altered, err)
			}
		})
		must(t, publisher.Once())
	}
	if refused < flips/3 {
		t.Errorf("only %d reads of %d flips were refused", refused, flips)
	}
}
