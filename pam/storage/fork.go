package storage

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// A fork is two different signed policy revisions with the same number. The host cannot tell which is genuine, because
// an attacker with the keys of former stewards could have signed either. So it stops granting access. A later revision
// does not help, because the attacker could sign that too. Only root on the host can resolve the fork, by choosing the
// branch to keep.

// ForkHint tells root how to resolve a policy fork. It deliberately does not fill in this host's own hash, because the
// host may be on the attacker's branch.
const ForkHint = "pim-hostd resolve-fork HASH, with the hash of the current revision from a steward's pim-ssh policy log"

// PutFork writes the evidence of a fork.
func (s *AgentDir) PutFork(fork *policy.Fork) error {
	return s.PutJSON(fork.Other, forkDir, PolicyName(fork.Revision))
}

// CheckForks returns an error if the policy has a fork that root has not resolved.
func (s *AgentDir) CheckForks(chain policy.Chain) error {
	names, err := s.List(forkDir)
	if err != nil {
		return err
	}

	var forks []error
	for _, name := range names {
		revision, _ := strconv.ParseUint(strings.TrimSuffix(name, ".json"), 10, 64)
		if name != PolicyName(revision) {
			continue // PutFork did not write this file
		}
		// Root cannot confirm a revision that the host lacks. If the host has lost that revision, CheckNewest stops it.
		if revision <= chain.Ref().Revision && !s.IsConfirmed(chain, revision) {
			forks = append(forks, s.checkFork(chain, revision))
		}
	}
	return errors.Join(forks...)
}

// checkFork returns an error if the saved evidence conflicts with the given revision of chain. Evidence that is damaged
// counts as a conflict, because it was verified when it was saved, and a disk error must not resolve a fork.
func (s *AgentDir) checkFork(chain policy.Chain, revision uint64) error {
	name := PolicyName(revision)
	proof, err := s.ReadProof(forkDir, name)
	if err == nil {
		_, err = statement.OpenPayload(statement.KindPolicy, proof)
	}
	if err != nil {
		return fmt.Errorf("the policy has forked at revision %d: %w; the evidence in %s is damaged or unreadable: %w",
			revision, policy.ErrFork, s.Path(forkDir, name), err)
	}

	// Check the evidence against the policy only up to the forked revision, so that no later revision can make the
	// fork go away. An intact file that proves no fork, such as another deployment's policy, is ignored.
	if _, err := chain.Until(revision).AdvanceOnHost(proof); errors.Is(err, policy.ErrFork) {
		return err
	}
	return nil
}

// IsConfirmed reports whether root has confirmed, with pim-hostd resolve-fork, that chain is genuine up to the given
// revision number. A conflicting revision with that number can then be ignored.
func (s *AgentDir) IsConfirmed(chain policy.Chain, revision uint64) bool {
	data, _ := s.Read(keptBranchFile) // if the read fails, decoding fails too, and the result is false
	var kept statement.PolicyRef
	return statement.DecodeStrict(data, &kept) == nil && revision <= kept.Revision && chain.Place(kept) == policy.Known
}

// KeepBranch resolves a policy fork in favour of this host's branch. It records that root has confirmed the policy
// history up to the revision with the given hash, and returns that revision's number. It fails if there is a fork after
// that revision. The agent grants access again once it reloads the state directory.
func (s *AgentDir) KeepBranch(hash statement.Hash) (uint64, error) {
	chain, host, err := s.Policy()
	if err != nil {
		return 0, err
	}
	kept := statement.PolicyRef{Revision: chain.RevisionOf(hash), Hash: hash}
	if kept.Revision == 0 {
		return 0, broker.Refusef(broker.Conflict, "check the hash, and that pim-hostd doctor reaches a broker; then have an "+
			"operator remove this host and add it again, and run: pim-hostd join CODE --replace",
			"%s has no policy revision with that hash, so it is behind or on the other branch; its newest revision is %d",
			host.Name, chain.Ref().Revision)
	}

	if !s.IsConfirmed(chain, kept.Revision) { // If root has already confirmed this revision or a later one, keep that confirmation.
		if err := s.PutJSON(kept, keptBranchFile); err != nil {
			return 0, err
		}
	}
	if err := s.CheckForks(chain); err != nil {
		return 0, broker.Refusef(broker.Conflict, ForkHint, "revision %d is older than the fork, so it names no branch: %w",
			kept.Revision, err)
	}
	return kept.Revision, s.moveForksAside(kept.Revision)
}

// moveForksAside moves the saved conflicting revisions, up to the given number, from forkDir to AsideDir. Their forks
// are resolved, but after a downgrade, an older release would treat them as unresolved if the files stayed.
func (s *AgentDir) moveForksAside(until uint64) error {
	names, err := s.List(forkDir)
	for _, name := range names {
		if name <= PolicyName(until) {
			err = errors.Join(err, os.Rename(s.Path(forkDir, name), s.Path(s.asidePath(forkDir, name))))
		}
	}
	return err
}
