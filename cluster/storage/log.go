package storage

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// CheckedLog adds a hash chain to the raft log. raft-boltdb has no checksums, so a corrupt entry could otherwise be
// applied as a different command.
//
// Each entry's checksum is sha256(previous checksum | index | term | type | data). Both checksums are stored in the
// entry's Extensions field, and removed again before raft sees the entry.
type CheckedLog struct {
	raft.LogStore
}

const sumLength = sha256.Size

// StoreLog stores one entry.
func (s CheckedLog) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs adds the chained checksums to entries, and stores them. After a snapshot from the leader, the new entries
// may not directly follow the stored ones. The stored ones are then deleted first, so that the log never has a gap.
func (s CheckedLog) StoreLogs(entries []*raft.Log) error {
	if err := s.dropOlder(entries[0].Index); err != nil {
		return err
	}

	chained := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		before, err := s.before(entry, chained[:i])
		if err != nil {
			return err
		}
		linked := *entry
		linked.Extensions = append(before, sumOf(before, entry)...)
		chained[i] = &linked
	}
	return s.LogStore.StoreLogs(chained)
}

// dropOlder deletes all stored entries if there would be a gap between them and the entry with index next.
func (s CheckedLog) dropOlder(next uint64) error {
	last, err := s.LastIndex()
	if err != nil || last == 0 || last+1 >= next {
		return err
	}
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	return s.DeleteRange(first, last)
}

// DropUnlessHolds checks that the raft log contains a snapshot's last entry, given by its index and term. If not, it
// deletes all entries up to that index, because they may be from a deposed leader. Raft itself would keep them, and
// replicate them if this broker became the leader.
func DropUnlessHolds(log raft.LogStore, index, term uint64) error {
	first, err := log.FirstIndex()
	if err != nil || first == 0 || first > index {
		return err
	}
	var entry raft.Log
	switch err := log.GetLog(index, &entry); {
	case err == nil && entry.Term == term:
		return nil
	case err != nil && !errors.Is(err, raft.ErrLogNotFound):
		return err
	}
	return log.DeleteRange(first, index)
}

// before returns the checksum of the preceding entry, or all zeros if there is none.
func (s CheckedLog) before(entry *raft.Log, batch []*raft.Log) ([]byte, error) {
	if len(batch) > 0 && batch[len(batch)-1].Index == entry.Index-1 {
		return bytes.Clone(batch[len(batch)-1].Extensions[sumLength:]), nil
	}

	var previous raft.Log
	err := s.LogStore.GetLog(entry.Index-1, &previous)
	if errors.Is(err, raft.ErrLogNotFound) {
		return make([]byte, sumLength), nil
	}
	if err != nil {
		return nil, err
	}
	if err := intact(&previous); err != nil {
		return nil, err
	}
	return bytes.Clone(previous.Extensions[sumLength:]), nil
}

// GetLog reads one entry and refuses one that was altered.
func (s CheckedLog) GetLog(index uint64, entry *raft.Log) error {
	if err := s.LogStore.GetLog(index, entry); err != nil {
		return err
	}
	if err := intact(entry); err != nil {
		return err
	}
	entry.Extensions = nil
	return nil
}

// Check reads the whole log: no entry may be altered, and each must be chained to the one before it.
func (s CheckedLog) Check() error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil || first == 0 {
		return err
	}

	var before []byte
	for index := first; index <= last; index++ {
		var entry raft.Log
		if err := s.LogStore.GetLog(index, &entry); err != nil {
			return fmt.Errorf("raft entry %d: %w: %w", index, ErrDamaged, err)
		}
		if err := intact(&entry); err != nil {
			return err
		}
		if entry.Index != index {
			return fmt.Errorf("raft entry %d is stored under index %d: %w", entry.Index, index, ErrDamaged)
		}
		if before != nil && !bytes.Equal(before, entry.Extensions[:sumLength]) {
			return fmt.Errorf("raft entry %d does not follow the one before it: %w", index, ErrDamaged)
		}
		before = bytes.Clone(entry.Extensions[sumLength:])
	}
	return nil
}

func intact(entry *raft.Log) error {
	if len(entry.Extensions) != 2*sumLength ||
		!bytes.Equal(sumOf(entry.Extensions[:sumLength], entry), entry.Extensions[sumLength:]) {
		return fmt.Errorf("raft entry %d was altered: %w", entry.Index, ErrDamaged)
	}
	return nil
}

func sumOf(before []byte, entry *raft.Log) []byte {
	h := sha256.New()
	h.Write(before)
	h.Write(binary.BigEndian.AppendUint64(nil, entry.Index))
	h.Write(binary.BigEndian.AppendUint64(nil, entry.Term))
	h.Write([]byte{byte(entry.Type)})
	h.Write(entry.Data)
	return h.Sum(nil)
}
