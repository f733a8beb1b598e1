package transport

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

const (
	disk1 = "11111111111111111111111111111111"
	disk2 = "22222222222222222222222222222222"
	disk3 = "33333333333333333333333333333333"
	disk4 = "44444444444444444444444444444444"
)

// TestHandshakeBrokerNameMustMatchTLSKey has the owned broker b2 come first, in b3's name: b3's own disk is the one
// remembered.
func TestHandshakeBrokerNameMustMatchTLSKey(t *testing.T) {
	d, _ := newTestAdmission(t)
	for _, c := range []struct {
		sentence string
		key      statement.BrokerName // that TLS has checked
		says     Hello
		want     error
	}{
		{"b2 says that it is b3", "b2", Hello{Disk: disk2, ID: "b3"}, errOtherName},
		{"b2 says that it is b3 on a disk of its own", "b2", Hello{Disk: disk2, ID: "b3/" + disk2}, errOtherName},
		{"b3 itself", "b3", Hello{Disk: disk3, ID: "b3"}, nil},
		{"b2 with its one disk", "b2", Hello{Disk: disk2, ID: "b2"}, nil},
		{"b2 with another", "b2", Hello{Disk: disk4, ID: "b2"}, errOtherDisk},
		{"b2 under an id of another disk", "b2", Hello{Disk: disk2, ID: "b2/" + disk4}, errOtherName},
		{"b2 with a copy of b1's disk", "b2", Hello{Disk: disk1, ID: "b2"}, errCopied},
		{"b2 of another founding", "b2", Hello{Disk: disk2, ID: "b2", Origin: statement.HashOf([]byte("other"))},
			errOtherFounding},
		{"b2 with what is no disk", "b2", Hello{Disk: statement.Disk(strings.Repeat("\n", diskIDLength)), ID: "b2"},
			errNoHello},
		{"b2 with its one disk again", "b2", Hello{Disk: disk2, ID: "b2"}, nil},
	} {
		t.Run(c.sentence, func(t *testing.T) {
			if c.says.Origin.IsZero() {
				c.says.Origin = d.founding.Origin
			}
			there, here := sendHello(t, d, c.key, c.says)
			if !errors.Is(here, c.want) {
				t.Errorf("it became %v, want %v", here, c.want)
			}
			var refused refusedError
			if told := errors.As(there, &refused); told != (c.want != nil && c.want != errNoHello) {
				t.Errorf("it heard %v", there)
			}
			if c.want != nil && c.want != errNoHello && !strings.Contains(refused.Error(), c.want.Error()) {
				t.Errorf("it heard %v, want %v", refused, c.want)
			}
		})
	}
}

// TestBrokerNamesFromRefusedHandshakesAreNotWrittenToDisk greets under a thousand names: raft.db grows by none.
func TestBrokerNamesFromRefusedHandshakesAreNotWrittenToDisk(t *testing.T) {
	d, path := newTestAdmission(t)
	for i := range 1000 {
		name := raft.ServerID(fmt.Sprintf("made-up-%d", i))
		for _, id := range []raft.ServerID{name, name + "/" + disk2} {
			if _, err := sendHello(t, d, "b2", Hello{Origin: d.founding.Origin, Disk: disk2, ID: id}); !errors.Is(err,
				errOtherName) {
				t.Fatalf("%s: %v", id, err)
			}
		}
	}
	if n := countKnownDisks(t, d, path); n != 0 {
		t.Errorf("%d names are remembered", n)
	}
}

// TestPeersRefusalTextIsSanitized has an owned broker answer with what would disturb a terminal or forge a line of the
// journal.
func TestPeersRefusalTextIsSanitized(t *testing.T) {
	d, _ := newTestAdmission(t)
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if _, err := ReadHello(far); err == nil {
			writeRefusal(far, errors.New("no\x1b[2J\n\xff\u202eSTATUS=leads"+strings.Repeat("x", 500)))
		}
	}()
	if err := d.dialHandshake("b2", near); err == nil {
		t.Fatal("a refusal was taken for a greeting")
	}
	why := d.Refusals()["b2"].Why
	if !strings.HasPrefix(why, "refused: no?[2J???STATUS=leads") || len(why) > 300 {
		t.Errorf("it is shown as %q", why)
	}
}

// TestHandshakeTimesOut connects and says nothing.
func TestHandshakeTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := newTestAdmission(t)
		near, far := net.Pipe()
		defer far.Close()
		start := time.Now()
		if _, err := d.AcceptHandshake("b2", nil, near); err == nil || time.Since(start) > 2*handshakeTimeout {
			t.Errorf("%v after %s", err, time.Since(start))
		}
	})
}

// newTestAdmission returns an Admission for the broker b1 that knows no other broker yet, and the path of its database.
func newTestAdmission(t *testing.T) (d *Admission, path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "known.db")
	known, err := raftboltdb.NewBoltStore(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { known.Close() })
	look := func(fn func(*fsm.State)) error { fn(fsm.NewState()); return nil }
	return NewAdmission("b1", disk1, storage.Founding{Origin: statement.HashOf([]byte("founding"))},
		storage.KnownDisks{Store: known, Disk: &storage.FailStop{}}, look,
		slog.New(slog.NewTextHandler(io.Discard, nil))), path
}

// sendHello sends d a handshake from a peer that TLS has authenticated as the broker named by key. It returns the error
// that the peer saw (there) and the one that d returned (here).
func sendHello(t *testing.T, d *Admission, key statement.BrokerName, says Hello) (there, here error) {
	t.Helper()
	near, far := net.Pipe()
	answer := make(chan error, 1)
	go func() {
		err := says.Write(far)
		if err == nil {
			_, err = ReadHello(far)
		}
		answer <- err
	}()
	defer near.Close()
	defer far.Close()
	_, here = d.AcceptHandshake(key, nil, near)
	if here != nil {
		near.Close()
	}
	return <-answer, here
}

// countKnownDisks closes d's database of known disks, and returns the number of keys in it.
func countKnownDisks(t *testing.T, d *Admission, path string) (keys int) {
	t.Helper()
	if err := d.knownDisks.Store.Close(); err != nil {
		t.Fatal(err)
	}
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.View(func(tx *bbolt.Tx) error {
		keys = tx.Bucket([]byte("conf")).Stats().KeyN
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return keys
}
