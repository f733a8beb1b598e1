package transport

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// checkWellFormed refuses messages that no correct leader sends. They would make raft panic, and because raft stores
// entries first, it would panic again after every restart.
func checkWellFormed(sent any) error {
	switch request := sent.(type) {
	case *raft.AppendEntriesRequest:
		for i, entry := range request.Entries {
			index := request.PrevLogEntry + 1 + uint64(i)
			if !isEntryAt(entry, index) {
				return fmt.Errorf("it sent a malformed raft entry for index %d", index)
			}
		}
	case *raft.InstallSnapshotRequest:
		if !isConfiguration(request.Configuration) {
			return fmt.Errorf("it sent a snapshot for index %d with a malformed configuration", request.LastLogIndex)
		}
	}
	return nil
}

// isEntryAt reports whether an entry has the expected index, and is one that raft can store and apply. It does not look
// inside commands, which the state machine validates.
func isEntryAt(entry *raft.Log, index uint64) bool {
	if entry == nil || entry.Index != index {
		return false
	}
	switch entry.Type {
	case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		return true
	case raft.LogConfiguration:
		return isConfiguration(entry.Data)
	default:
		return false
	}
}

// isConfiguration reports whether raft can decode a list of members. Its decoder reports errors only by a panic.
func isConfiguration(data []byte) (valid bool) {
	defer func() { valid = recover() == nil }()
	raft.DecodeConfiguration(data)
	return true
}
