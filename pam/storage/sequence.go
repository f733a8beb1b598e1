package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// A host numbers its reports, and a number that brokers never see tells them that a report is lost. An agent whose disk
// may be out of date (see copies.go) skips every number that its predecessor may have used.

// UnknownNumbers is how many report sequence numbers a host skips when it does not know which it has used.
const UnknownNumbers = statement.UnknownReports

// unusedFile exists beside the copies in /run while some sequence numbers are reserved but not used. It holds the last
// used and the last reserved number, so that a restarted agent can use the numbers in between.
const unusedFile = "unused"

// BeginReports calls TakeOver, marks the disk as in use, and leaves a gap in the numbers if any report may be lost. Only
// the agent calls it, before it makes a report.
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

// dropOtherCopies removes the copies that belong to earlier enrolments, and returns how many reports they had.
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
		_ = os.RemoveAll(dir) // if this fails, the next agent only leaves a needless gap in the report numbers
	}
	return lost
}

// EndReports tells the next agent that nothing is lost, if everything is on disk. No change may follow it.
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

// NextSequence returns the number of the next report. It saves the number first, so that a power cut can lose a number but
// never use one twice. It reserves as many numbers at a time as reports are about to be written. NoteUsed must follow.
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

// NoteUsed notes in /run that the number from NextSequence is used, in case the agent restarts. Until it is called, the
// report's file is the only evidence of that, and must not be removed.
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

// CachedSequence is LastSequence for a caller that polls. It reads the disk only until it knows a number.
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

// reserveUpTo saves the highest number that may be used. On a full disk it occasionally uses the reserved space, so
// that the saved number is never as much as UnknownNumbers behind.
func (s *AgentDir) reserveUpTo(number uint64) {
	const step = UnknownNumbers / 2
	s.keep(sequenceFile, change{data: fmt.Appendln(nil, number), mayUseReserve: number/step != s.reservedNumber/step})
	s.reservedNumber = number
}

// highestWaiting returns the highest number in the name of a report's file.
func (s *AgentDir) highestWaiting() (highest uint64) {
	names, _ := s.List(ReportDir) // pam/report gets the same error
	for _, name := range names {
		number, _ := strconv.ParseUint(name[:min(len(name), 16)], 10, 64)
		highest = max(highest, number)
	}
	return highest
}
