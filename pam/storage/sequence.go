package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// A host numbers its reports consecutively, so that brokers can detect a lost report by the missing number. If the
// number on disk may be out of date (see copies.go), a new agent skips far enough ahead to pass every number that the
// previous agent could have used.

// UnknownNumbers is how many report sequence numbers a host skips when it does not know which it has used.
const UnknownNumbers = statement.UnknownReports

// unusedFile, in /run, holds the last used and the last reserved report sequence number. Numbers are reserved on disk
// in blocks, and this file lets a restarted agent use the rest of a block instead of leaving a gap. It exists only
// while a block is partly unused.
const unusedFile = "unused"

// BeginReports prepares the state directory for reports. Only the agent calls it, before its first report.
//
// It calls TakeOver. If the previous agent may have lost reports, it skips sequence numbers so that brokers see the
// loss. It then creates reportingFile, by which the next agent can detect an unclean stop.
func (s *AgentDir) BeginReports(runDir string) error {
	if err := s.TakeOver(runDir); err != nil {
		return err
	}

	dir := s.unsaved.copyDir
	skip := dropOtherCopies(runDir, dir)
	if s.unsaved.mayBeLost {
		skip += UnknownNumbers
	}
	s.resumeNumbers()
	if skip > 0 {
		s.log.Warn("reports may have been lost when the agent last stopped; the audit log will show a gap", "numbers", skip)
		s.SkipSequence(skip)
	}

	s.keep(reportingFile, change{})
	setFlag(filepath.Join(dir, lostFile), false)
	return nil
}

// resumeNumbers finds the last report sequence number that was used, and frees the numbers that a killed agent had
// reserved but not used.
func (s *AgentDir) resumeNumbers() {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	saved, _ := s.ReadNumber(sequenceFile) // lastUsed handles a damaged file
	waiting := s.highestWaiting()
	s.usedNumber = max(saved, waiting)
	s.reservedNumber = s.usedNumber

	var used, reserved uint64
	note, _ := os.ReadFile(filepath.Join(s.unsaved.copyDir, unusedFile)) // without this file, the unused numbers become a gap
	if _, err := fmt.Sscan(string(note), &used, &reserved); err == nil && !s.unsaved.mayBeLost && saved <= reserved &&
		max(used, waiting) < saved {
		s.usedNumber = max(used, waiting)
		s.reserveUpTo(s.usedNumber)
	}
	s.noteUnused(s.reservedNumber)
}

// noteUnused updates unusedFile. The caller holds s.numbering.
func (s *AgentDir) noteUnused(reserved uint64) {
	if s.unsaved.copyDir == "" {
		return
	}
	path := filepath.Join(s.unsaved.copyDir, unusedFile)
	if s.usedNumber >= reserved || atomicfile.WriteNoSync(path, fmt.Appendln(nil, s.usedNumber, reserved)) != nil {
		setFlag(path, false)
	}
}

// dropOtherCopies deletes the backups of unsaved changes that earlier enrolments of this machine left in runDir, and
// keeps only the directory "own". It returns the number of unsent reports that they contained.
func dropOtherCopies(runDir, own string) (lost uint64) {
	entries, _ := os.ReadDir(runDir) // on error, assume that there are no copies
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
		// A failure does little harm. The next agent would count these reports as lost again, and skip sequence numbers
		// for them a second time.
		_ = os.RemoveAll(dir)
	}
	return lost
}

// EndReports records a clean stop, which tells the next agent that no reports were lost. It does so only if all changes
// are on disk. Do not write to the state directory afterwards.
func (s *AgentDir) EndReports() {
	s.Retry()
	others := s.unsaved.below("")
	delete(others, reportingFile)
	if len(others) > 0 || s.unsaved.copyDir == "" {
		return
	}
	s.Discard(reportingFile)
	if !s.HasUnsaved() {
		_ = os.RemoveAll(s.unsaved.copyDir) // if this fails, the remaining files are still accurate
	}
}

// NextSequence returns the sequence number for the next report. Call NoteUsed after writing the report.
//
// The number is reserved on disk before it is returned, so a power cut can make us skip a number but never reuse one.
// In reports, pass how many reports are about to be written, so that one disk write can reserve numbers for all of
// them.
func (s *AgentDir) NextSequence(reports int) uint64 {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	if s.lastUsed() == s.reservedNumber {
		s.noteUnused(s.usedNumber + uint64(reports))
		s.reserveUpTo(s.usedNumber + uint64(reports))
	}
	s.usedNumber++
	return s.usedNumber
}

// NoteUsed records in /run that the number from NextSequence has been used, so that a restarted agent does not use it
// again. Do not remove the report's file before this call, because until then only that file shows that the number is
// taken.
func (s *AgentDir) NoteUsed() {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	s.noteUnused(s.reservedNumber)
}

// SkipSequence skips report sequence numbers, so that brokers see a gap.
func (s *AgentDir) SkipSequence(numbers uint64) {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	s.usedNumber = s.lastUsed() + numbers
	if s.usedNumber > s.reservedNumber {
		s.reserveUpTo(s.usedNumber)
	}
	s.noteUnused(s.reservedNumber)
}

// LastSequence returns the last report sequence number that was used, or that an earlier process may have used.
func (s *AgentDir) LastSequence() uint64 {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	return s.lastUsed()
}

// CachedSequence is like LastSequence, but cheap enough for polling. Once it has a non-zero number in memory, it no
// longer reads the disk.
func (s *AgentDir) CachedSequence() uint64 {
	s.numbering.Lock()
	defer s.numbering.Unlock()
	if s.usedNumber > 0 {
		return s.usedNumber
	}
	return s.lastUsed()
}

// lastUsed is LastSequence for a caller that holds s.numbering.
func (s *AgentDir) lastUsed() uint64 {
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

// reserveUpTo saves the highest report sequence number that may be used.
//
// If the disk is full, this write fails, and the saved number lags behind the numbers in use. After a reboot, the agent
// makes up for that by skipping UnknownNumbers numbers, so the lag must stay smaller than that. Therefore, once in
// every UnknownNumbers/2 numbers, the write may use the disk space that is reserved for revocations.
func (s *AgentDir) reserveUpTo(number uint64) {
	const step = UnknownNumbers / 2
	s.keep(sequenceFile, change{data: fmt.Appendln(nil, number), mayUseReserve: number/step != s.reservedNumber/step})
	s.reservedNumber = number
}

// highestWaiting returns the highest sequence number among the queued reports, going by their file names.
func (s *AgentDir) highestWaiting() (highest uint64) {
	names, _ := s.List(ReportDir) // ignore the error, which pam/report sees too when it lists the directory
	for _, name := range names {
		number, _ := strconv.ParseUint(name[:min(len(name), 16)], 10, 64)
		highest = max(highest, number)
	}
	return highest
}
