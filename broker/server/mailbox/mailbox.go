// Package mailbox stores the mailboxes through which a new host or user receives an invitation and replies to it.
//
// A mailbox is one small file on one broker, and is neither replicated nor backed up. Its messages are encrypted and
// authenticated with keys derived from the join code, which is not sent to the broker (see broker/protocol/invite). The broker
// sees who created it and when it expires, but can neither read nor forge a message. If a mailbox is lost, someone just
// creates a new join code.
package mailbox

import (
	"bytes"
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

// How many mailboxes a broker keeps at a time.
const (
	maxTotal   = 1000
	maxPerUser = 250
)

// Store is the mailboxes of one broker. It is safe for concurrent use.
type Store struct {
	dir string

	mu    sync.Mutex               // guards index and the files
	index map[statement.Hash]entry // nil until the directory was read
}

type entry struct {
	Creator statement.Person `json:"creator"`
	Expires statement.Time   `json:"expires"`
}

type file struct {
	Entry entry             `json:"entry"`
	Mail  invite.SealedMail `json:"mail"`
	Once  bool              `json:"once,omitzero"`
}

// Letter is the encrypted invitation and the settings with which a mailbox is created.
type Letter struct {
	Creator statement.Person
	Sealed  []byte
	Expires statement.Time
	Once    bool // erase the invitation when the reply arrives
}

// Open returns the store in a directory. It reads or creates the directory at first use, so that a problem there does
// not stop the broker.
func Open(dir string) *Store { return &Store{dir: dir} }

var errMissing = broker.Refusef(broker.Missing, "get a new join code; if this one is new, check the clocks of this machine and of the broker",
	"this broker does not know the join code: it has expired, or the broker was replaced")

// Put creates a mailbox that holds an encrypted invitation. If the same user has already created this mailbox, Put
// replaces the invitation and keeps everything else.
func (s *Store) Put(id statement.Hash, l Letter, now statement.Time) error {
	if err := checkSize(l.Sealed); err != nil {
		return err
	}
	if l.Expires <= now || l.Expires > now.Add(invite.MaxLife+broker.MaxAhead) {
		return broker.Refusef(broker.Invalid, "choose another expiry, or check the clock of this machine",
			"a join code must expire within 7 days, but this one expires at %s and the broker's clock shows %s", l.Expires, now)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := s.read(id, now)
	if err == errMissing {
		f = file{Entry: entry{l.Creator, l.Expires}, Once: l.Once}
		err = s.checkCapacity(l.Creator)
	}
	if err != nil {
		return err
	}
	if f.Entry.Creator != l.Creator {
		return broker.Refusef(broker.Conflict, "get a new join code", "another user created this join code")
	}

	f.Mail.Letter = l.Sealed
	return s.write(id, f)
}

// Get returns the content of a mailbox.
func (s *Store) Get(id statement.Hash, now statement.Time) (invite.SealedMail, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := s.read(id, now)
	return f.Mail, err
}

// Reply stores the first reply to a mailbox. After that, it accepts only the same bytes.
func (s *Store) Reply(id statement.Hash, reply []byte, now statement.Time) error {
	if err := checkSize(reply); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	f, err := s.read(id, now)
	switch {
	case err != nil || bytes.Equal(f.Mail.Reply, reply):
		return err
	case len(f.Mail.Reply) > 0:
		return broker.Refusef(broker.Conflict, "if that was not you, tell whoever gave you the join code; then get a new one",
			"this join code was already used")
	}

	f.Mail.Reply = reply
	if f.Once {
		f.Mail.Letter = nil
	}
	return s.write(id, f)
}

func checkSize(message []byte) error {
	if len(message) == 0 || len(message) > invite.MaxSealed {
		return broker.Refusef(broker.Invalid, "", "a message in a mailbox must have 1 to %d bytes", invite.MaxSealed)
	}
	return nil
}

func (s *Store) checkCapacity(creator statement.Person) error {
	own := 0
	for _, e := range s.index {
		if e.Creator == creator {
			own++
		}
	}
	if own >= maxPerUser || len(s.index) >= maxTotal {
		return broker.Refusef(broker.Denied, "wait until some expire; for many hosts, use one join code: pim-ssh host add --pool NAME",
			"this broker has too many unexpired join codes: %d of yours (the limit is %d), and %d in all (the limit is %d)",
			own, maxPerUser, len(s.index), maxTotal)
	}
	return nil
}

// read deletes all expired mailboxes, then returns the mailbox with the given ID.
func (s *Store) read(id statement.Hash, now statement.Time) (file, error) {
	if err := s.load(); err != nil {
		return file{}, err
	}
	for other, e := range s.index {
		if now >= e.Expires {
			delete(s.index, other)
			_ = atomicfile.RemoveNoSync(s.path(other)) // a failed removal is retried after a restart
		}
	}
	if _, exists := s.index[id]; !exists {
		return file{}, errMissing
	}
	return readFile(s.path(id))
}

// load builds the index, and deletes what an interrupted write has left behind. A damaged mailbox counts as expired.
func (s *Store) load() error {
	if s.index != nil {
		return nil
	}

	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	files, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}

	s.index = map[statement.Hash]entry{}
	for _, found := range files {
		if id, err := statement.ParseHash(found.Name()); err == nil {
			f, _ := readFile(s.path(id))
			s.index[id] = f.Entry
		} else if atomicfile.IsTemporary(found.Name()) {
			_ = atomicfile.RemoveNoSync(filepath.Join(s.dir, found.Name())) // a leftover file only wastes space
		}
	}
	return nil
}

func readFile(path string) (file, error) {
	var f file
	data, err := os.ReadFile(path)
	if err == nil {
		err = statement.DecodeStrict(data, &f)
	}
	if err != nil {
		return file{}, fmt.Errorf("cannot read a mailbox: %w", err)
	}
	return f, nil
}

func (s *Store) write(id statement.Hash, f file) error {
	data, err := json.Marshal(f)
	if err == nil {
		err = atomicfile.Write(s.path(id), data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("cannot write a mailbox: %w", err)
	}
	s.index[id] = f.Entry
	return nil
}

func (s *Store) path(id statement.Hash) string { return filepath.Join(s.dir, id.String()) }
