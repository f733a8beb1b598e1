package storage

import (
	"errors"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Contents is what Load read. The policy is verified; the grant proofs are not verified yet.
type Contents struct {
	Enrolment         Enrolment
	Chain             policy.Chain
	Dossiers          map[broker.Stem]broker.Dossier
	ProviderKeys      map[broker.Stem]ProviderKeys
	Tombstones        map[statement.Hash]Tombstone
	Contact           statement.Time
	NewestTime        statement.Time
	NewestTimeRemoved bool // NewestTimeFile is missing; root deletes it to discard a wrong saved time
	CertainTime       statement.Time
	Forgotten         Forgotten
	Epoch             Epoch
	EpochError        error // why the last broker restore could not be read; blocks new sessions
	// PolicyError blocks new sessions. It is set if a revision is missing, the policy has a fork, or the policy lacks
	// this host's pool.
	PolicyError error
	Removed     error // set if this host was removed, which blocks new sessions permanently
}

// Load reads the whole state directory. It fails if this host is not enrolled, if its enrolment cannot be read, or if a
// read failed because of a hung disk or a lack of descriptors or memory. Every other file that fails verification is
// set aside.
func (s *AgentDir) Load() (Contents, error) {
	before := s.failedRead.Load()
	c, err := s.load()
	if failed := s.failedRead.Load(); failed != before {
		return Contents{}, fmt.Errorf("state directory: %w", *failed)
	}
	// Cache EnrolledFile now, so that the host does not enrol again if the disk hangs before the first connection.
	_, _ = s.Read(EnrolledFile)
	return c, err
}

func (s *AgentDir) load() (Contents, error) {
	enrolment, err := s.LoadEnrolment()
	if err != nil {
		return Contents{}, err
	}

	c := Contents{Enrolment: enrolment, NewestTimeRemoved: !s.Has(NewestTimeFile)}
	c.Contact = s.readTime(ContactFile)
	c.NewestTime = s.readTime(NewestTimeFile)
	c.CertainTime = s.readTime(CertainTimeFile)
	c.Forgotten = s.loadForgotten(c.NewestTime)

	if c.Chain, err = s.loadPolicies(enrolment.history); err != nil {
		return Contents{}, err
	}
	if c.Chain.Ref() != enrolment.saved {
		_ = s.putHistory(c.Chain) // on failure, the agent's next start tries again
	}

	var outsidePool error
	c.Enrolment.Host, outsidePool = enrolment.HostUnder(c.Chain)
	c.Epoch, c.EpochError = s.LoadEpoch()
	c.Enrolment.Host.Restored = c.Epoch.Created
	c.Removed = s.loadRemoval(enrolment.Identity)

	if c.Tombstones, err = s.loadTombstones(); err != nil {
		return Contents{}, err
	}
	if c.Dossiers, c.ProviderKeys, err = s.loadDossiers(); err != nil {
		return Contents{}, err
	}
	if err := s.addTombstones(c); err != nil {
		return Contents{}, err
	}
	s.addSpans(c)

	c.PolicyError = errors.Join(s.CheckNewest(c.Chain), s.CheckForks(c.Chain), outsidePool)
	return c, nil
}
