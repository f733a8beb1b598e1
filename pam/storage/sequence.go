package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// A host numbers its reports, and a number that brokers never see tells them that a report is lost. An agent whose disk
// may be out of date (see copies.go) skips every number that its predecessor may have used.

// UnknownNumbers is how many numbers a host skips when it does not know which it has used.
const UnknownNumbers = 10_000

// queuedFile exists beside the copies in /run while reports are only in the agent's memory.
const queuedFile = "queued"

// BeginReports calls TakeOver, marks the disk as in use, and leaves a gap in the numbers if any report may be lost. Only
// the agent calls it, before it makes a report.
func (s *Spool) BeginReports(runDir string) error {
	if err := s.TakeOver(runDir); err != nil {
		return err
	}
	dir := s.unsaved.copyDir
	skip := dropOtherCopies(runDir, dir)
	if s.unsaved.mayBeLost {
		skip += UnknownNumbers
	} else if hasFlag(filepath.Join(dir, queuedFile)) {
		skip++
	}
	saved, _ := s.ReadNumber(sequenceFile) // lastUsed handles a damaged file
	s.numbering.Lock()
	s.usedNumber = max(saved, s.highestWaiting())
	s.reservedNumber = s.usedNumber
	s.numbering.Unlock()
	if skip > 0 {
		s.log.Warn("reports may have been lost when the agent last stopped; the audit log will show a gap", "numbers", skip)
		s.SkipSequence(skip)
	}
	s.keep(reportingFile, change{})
	s.NoteQueued(false)
	setFlag(filepath.Join(dir, lostFile), false)
	return nil
}

// dropOtherCopies removes the copies that belong to earlier enrolments, and returns how many reports they had.
func dropOtherCopies(runDir, own string) (lost uint64) {
	entries, _ := os.ReadDir(runDir) // then there are no copies
	for _, e := range entries {
		dir := filepath.Join(runDir, e.Name())
		if !strings.HasPrefix(e.Name(), copyDirPrefix) || dir == own {
			continue
		}
		changes, _ := readCopies(dir)
		for path, c := range changes {
			if filepath.Dir(path) == ReportDir && !c.isRemoved {
				lost++
			}
		}
		_ = os.RemoveAll(dir) // at worst the next agent leaves another gap
	}
	return lost
}

// EndReports tells the next agent that nothing is lost, if everything is on disk. No change may follow it.
func (s *Spool) EndReports() {
	s.Retry()
	others := s.unsaved.below("")
	if delete(others, reportingFile); len(others) > 0 || s.unsaved.copyDir == "" {
		return
	}
	if s.Discard(reportingFile); !s.HasUnsaved() {
		_ = os.RemoveAll(s.unsaved.copyDir) // what remains of it is still true
	}
}

// NoteQueued tells the next agent whether this one has reports that it has not passed to Keep yet. It touches only /run.
func (s *Spool) NoteQueued(hasQueued bool) {
	if dir := s.unsaved.copyDir; dir != "" {
		setFlag(filepath.Join(dir, queuedFile), hasQueued)
	}
}

// NextSequence returns the number of the next report. It saves the number first, so that a crash can lose a number but
// never use one twice. It reserves as many numbers at a time as reports are about to be written.
func (s *Spool) NextSequence(reports int) uint64 {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	if s.lastUsed() == s.reservedNumber {
		s.reserveUpTo(s.usedNumber + uint64(reports))
	}
	s.usedNumber++
	return s.usedNumber
}

// SkipSequence leaves out numbers, so that brokers see a gap.
func (s *Spool) SkipSequence(numbers uint64) {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	if s.usedNumber = s.lastUsed() + numbers; s.usedNumber > s.reservedNumber {
		s.reserveUpTo(s.usedNumber)
	}
}

// LastSequence returns the number that was used last, or reserved before this process started.
func (s *Spool) LastSequence() uint64 {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	return s.lastUsed()
}

// lastUsed is LastSequence for a caller that holds numbering.
func (s *Spool) lastUsed() uint64 {
	if s.usedNumber < s.reservedNumber {
		return s.usedNumber
	}
	saved, err := s.ReadNumber(sequenceFile)
	if err != nil && !errors.Is(err, ErrHung) && !IsShortage(err) {
		s.SetAside(err, sequenceFile)
		saved = max(s.usedNumber, s.highestWaiting()) + UnknownNumbers
		s.reserveUpTo(saved)
	}
	s.usedNumber = max(s.usedNumber, saved)
	s.reservedNumber = s.usedNumber
	return s.usedNumber
}

// reserveUpTo saves the highest number that may be used. On a full disk it takes some of the space for ends now and
// then, so that the disk is never UnknownNumbers behind.
func (s *Spool) reserveUpTo(number uint64) {
	const step = UnknownNumbers / 2
	s.keep(sequenceFile, change{data: fmt.Appendln(nil, number), mayUseReserve: number/step != s.reservedNumber/step})
	s.reservedNumber = number
}

// highestWaiting returns the highest number in the name of a report's file.
func (s *Spool) highestWaiting() (highest uint64) {
	names, _ := s.List(ReportDir) // pam/report gets the same error
	for _, name := range names {
		number, _ := strconv.ParseUint(name[:min(len(name), 16)], 10, 64)
		highest = max(highest, number)
	}
	return highest
}
