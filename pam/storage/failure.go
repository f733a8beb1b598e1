package storage

import (
	"errors"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// This file reports whether the disk works, and retries the changes that it refused.

// hungAfter is how long a disk operation may take before the disk counts as hung rather than busy.
const hungAfter = 3 * time.Second

// Failure returns why changes are not being saved, or nil. It never waits for the disk.
func (s *AgentDir) Failure() error {
	u := &s.unsaved
	u.mu.Lock()
	defer u.mu.Unlock()
	writeHangs := !u.busyFrom.IsZero() && time.Since(u.busyFrom) > hungAfter
	if writeHangs || s.reads.overdueFor() > hungAfter {
		return ErrHung
	}
	return u.refusal
}

// HasUnsaved reports whether any change is not on disk.
func (s *AgentDir) HasUnsaved() bool {
	s.unsaved.mu.Lock()
	defer s.unsaved.mu.Unlock()
	return len(s.unsaved.changes) > 0
}

// IsPolicySaved reports whether the agent's current policy has reached the disk, where other programs read it.
func (s *AgentDir) IsPolicySaved() bool { return len(s.unsaved.below(historyDir+"/")) == 0 }

// maxRefusals is the number of failed writes after which Retry moves on to the next group of changes. Retry does not
// stop at the first failure, because a single damaged file would then block all the others.
const maxRefusals = 4

// Retry saves the unsaved changes: first those that take access away, then deletions, which free disk space, and then
// the rest. On a slow disk it continues in the background.
func (s *AgentDir) Retry() {
	if !s.HasUnsaved() && !s.needsReserve.Load() {
		return
	}
	_ = s.writes.Do(func() error { // errors are reported through Failure
		var kinds [3][]string
		all := s.unsaved.below("")
		for _, path := range slices.Sorted(maps.Keys(all)) {
			kind := 2
			if all[path].isRemoved {
				kind = 1
			} else if removesAccess(path) {
				kind = 0
			}
			kinds[kind] = append(kinds[kind], path)
		}

		for _, paths := range kinds {
			for refusals := 0; len(paths) > 0 && refusals < maxRefusals; paths = paths[1:] {
				if s.save(paths[0], true) != nil {
					refusals++
				}
			}
		}

		if s.HasUnsaved() {
			return nil // Do not refill the reserve yet: on a nearly full disk, the unsaved files need the space.
		}
		neededReserve := s.needsReserve.Swap(false)
		if neededReserve {
			defer s.lockDisk("")()
			s.reserve()
		}
		return nil
	})
}

// Statfs returns the size and free space of the disk. It fails if the disk hangs, and waits for it only briefly.
func (s *AgentDir) Statfs() (unix.Statfs_t, error) {
	if err := s.Failure(); errors.Is(err, ErrHung) {
		return unix.Statfs_t{}, err
	}
	return s.readDisk(func() (disk unix.Statfs_t, err error) {
		err = unix.Statfs(s.dir, &disk)
		return disk, err
	})
}

// MayBeOutOfDate reports whether the state directory may lack changes that an earlier agent made, because they survived
// neither on disk nor in /run.
//
// After a reboot, it returns true if the disk is refusing writes, because the disk may have refused them before the
// reboot too. After a mere restart of the agent, it returns true if the previous agent could not back up its changes to
// /run. An unclean stop (see reportingFile) is not enough by itself, or every power cut would count.
func (s *AgentDir) MayBeOutOfDate() bool {
	if s.unsaved.isFirstAgent {
		err := s.Failure()
		// Do not count a timeout as a failed disk, because healthy disks are often slow after a power cut.
		return err != nil && !errors.Is(err, ErrHung)
	}
	return s.unsaved.mayBeLost
}

// IsFull reports whether a write failed because the disk or a quota is full.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// IsShortage reports whether a call failed for lack of file descriptors or memory, which says nothing about the file.
func IsShortage(err error) bool {
	return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOMEM)
}
