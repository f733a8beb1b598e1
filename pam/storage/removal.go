package storage

import (
	"crypto"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RemovedError means that an operator has removed this host from the deployment. The host then grants no access and
// connects to no broker. The fields are zero if the file with the operator's message cannot be read.
type RemovedError struct{ statement.Removal }

func (d RemovedError) Error() string {
	if d.Person == "" {
		return "this machine was removed from the deployment"
	}
	return fmt.Sprintf("this machine was removed from the deployment by %s at %s: %s", d.Person, d.Created, d.Why)
}

// RemovedHint says what root can do on a machine that was removed.
const RemovedHint = "to restore /etc: pim-hostd release; to enrol this machine again: pim-hostd join CODE"

// hostFiles are the files that belong to one enrolment. Tombstones and the newest time seen are not among them: they
// stay when the machine is enrolled again.
var hostFiles = []string{NextDir, DossierDir, ReportDir, forkDir, identityFile, machineFile, EnrolledFile, AppliedPolicyFile,
	LogIndexFile, rulesFile, CheckpointFile, AnnouncedFile, sequenceFile, reportingFile, SumsFile, ContactFile,
	SudoBackupFile, HostKeysFile, StandingPrivilegesFile, EnrolmentFile, RemovalFile, UnknownHostFile}

// filesReplacedBy returns the files to delete when the host gets the new enrolment e.
//
// If e is for the same deployment, two things are kept: the saved policy, and the message about the brokers' last
// restore from backup, if that is newer than e's token. If they were deleted, enrolling with an old token could bring
// back access that a later revision or restore has removed.
func (s *AgentDir) filesReplacedBy(e Enrolment) []string {
	if !s.holdsSameChain(e.Chain) {
		return append([]string{NewestPolicyFile, EpochFile, PolicyDir, historyDir}, hostFiles...)
	}
	if epoch, err := s.LoadEpoch(); err == nil && epoch.Created >= e.Host.Admitted {
		return hostFiles
	}
	return append([]string{EpochFile}, hostFiles...)
}

// holdsSameChain reports whether the saved policy history is a prefix of chain, or the other way round. It returns
// false if chain belongs to another deployment, or to the other branch of a policy fork.
func (s *AgentDir) holdsSameChain(chain policy.Chain) (same bool) {
	if history, _ := s.loadHistory(); history.Ref().Revision > 0 {
		return history.Place(chain.Ref()) == policy.Known || chain.Place(history.Ref()) == policy.Known
	}

	for revision := uint64(1); revision <= chain.Ref().Revision; revision++ {
		stored, err := s.ReadProof(PolicyDir, PolicyName(revision))
		if err != nil {
			continue
		}
		same = stored.Hash() == chain.Until(revision).Ref().Hash
		if !same {
			break
		}
	}
	return same
}

// removeHostFiles removes the named files of an earlier enrolment, in order. EnrolmentFile and RemovalFile come near
// the end of the list, so that the call can be repeated if it is interrupted.
//
// Any queued reports cannot be sent under the new identity, so they are moved to a directory named unsent-TIME. The new
// enrolment then skips one sequence number for each, to show the brokers that reports are missing. If the brokers never
// accepted the old enrolment, the reports are simply deleted, because the host had no grants to report on.
func (s *AgentDir) removeHostFiles(names []string) error {
	if err := s.forgetReportedBreakglass(); err != nil {
		return err
	}

	var lost []string
	if s.Has(EnrolledFile) {
		lost, _ = s.List(ReportDir) // the directory may be missing if an earlier call was interrupted
	}
	if len(lost) > 0 {
		unsent := s.Path(fmt.Sprint("unsent-", s.now().UnixNano()))
		if err := os.Rename(s.Path(ReportDir), unsent); err != nil {
			return err
		}
		s.log.Warn("kept the reports that the earlier enrolment had not sent", "directory", unsent)
	}

	for _, name := range names {
		if err := os.RemoveAll(s.Path(name)); err != nil {
			return fmt.Errorf("state directory: %w", err)
		}
	}

	_, err := NewAgentDir(s.dir, s.log, s.now)
	if err == nil && len(lost) > 0 {
		err = s.PutNumber(sequenceFile, uint64(len(lost)))
	}
	return errors.Join(err, atomicfile.SyncDir(s.dir))
}

// loadRemoval returns why this host was removed, or nil if it was not. An unreadable removal file still counts as a
// removal. A removal for another identity is set aside, because it is from an earlier enrolment of this machine.
func (s *AgentDir) loadRemoval(identity crypto.Signer) error {
	proof, err := s.ReadProof(RemovalFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	var body statement.Removal
	if err == nil {
		err = statement.DecodeStrict(proof.Payload, &body)
	}
	switch {
	case err != nil:
		s.log.Error("the removal file is damaged; this host is still treated as removed", "file", s.Path(RemovalFile), "error", err)
		return RemovedError{}
	case !IsKey(identity, body.Identity):
		s.SetAside(errors.New("it belongs to an earlier enrolment of this machine"), RemovalFile)
		return nil
	}
	return RemovedError{body}
}

// UnknownHostFile exists while the brokers do not know this host, because they refuse its enrolment or were restored
// from an older backup. No operator can remove such a host, so it may enrol with a new token without being removed
// first.
const UnknownHostFile = "unknown-host"

// MayEnrolAgain reports whether this host is already enrolled but may enrol with a new token.
func (s *AgentDir) MayEnrolAgain() bool {
	return s.Has(EnrolmentFile) && (s.Has(RemovalFile) || s.Has(UnknownHostFile))
}

// forgetReportedBreakglass makes a new enrolment report all past break-glass and console sessions again, by deleting
// the files that track them.
//
// It does so only if the brokers do not know the host's old identity. Such brokers have none of the earlier reports.
// They would also refuse the reports that are still queued, which are signed with that identity.
func (s *AgentDir) forgetReportedBreakglass() error {
	if !s.Has(UnknownHostFile) {
		return nil
	}
	if err := errors.Join(os.RemoveAll(s.Path(BreakglassFile)), os.RemoveAll(s.Path(submittedDir))); err != nil {
		return fmt.Errorf("state directory: %w", err)
	}
	return nil
}
