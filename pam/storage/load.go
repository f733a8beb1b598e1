package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Contents is what a spool held when it was read. The policy is verified; the dossiers are not proved yet.
type Contents struct {
	Enrolment         Enrolment
	Chain             policy.Chain
	Dossiers          map[broker.Stem]broker.Dossier
	ProviderKeys      map[broker.Stem]ProviderKeys
	Tombstones        map[statement.Hash]Tombstone
	Contact           statement.Time
	NewestTime        statement.Time
	NewestTimeRemoved bool // by root, to say that it was wrong
	CertainTime       statement.Time
	Forgotten         Forgotten
	Epoch             Epoch
	EpochError        error // why the epoch is not known; nothing may start until it is
	PolicyError       error // a revision is missing, the policy has a fork, or it lacks this host's pool; nothing may start then
	Removed           error // why nothing may ever start: this host was removed
}

// Load reads the whole spool. It fails if this host is not enrolled or its enrolment cannot be read. Every other file
// that fails verification is set aside: that can cost access, but never gives any.
func (s *Spool) Load() (Contents, error) {
	failed := s.failedReads.Load()
	c, err := s.load()
	if s.failedReads.Load() != failed {
		return Contents{}, fmt.Errorf("state directory: %w", ErrHung)
	}
	_, _ = s.Read(EnrolledFile) // so that a host whose disk hangs before its first connection does not enrol again
	return c, err
}

func (s *Spool) load() (Contents, error) {
	enrolment, err := s.LoadEnrolment()
	if err != nil {
		return Contents{}, err
	}
	c := Contents{Enrolment: enrolment, NewestTimeRemoved: !s.Has(NewestTimeFile)}
	c.Contact, c.NewestTime, c.CertainTime = s.readTime(ContactFile), s.readTime(NewestTimeFile), s.readTime(CertainTimeFile)
	c.Forgotten = s.loadForgotten(c.NewestTime)
	if c.Chain, err = s.loadPolicies(enrolment.Chain); err != nil {
		return Contents{}, err
	}
	var outsidePool error
	c.Enrolment.Host, outsidePool = enrolment.HostUnder(c.Chain)
	c.Epoch, c.EpochError = s.loadEpoch()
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

// loadPolicies adds the stored revisions to the chain of the enrolment. It sets aside a revision that does not
// follow, and all after it: the chain ends before the gap.
func (s *Spool) loadPolicies(chain policy.Chain) (policy.Chain, error) {
	names, err := s.List(PolicyDir)
	if err != nil {
		return chain, err
	}
	for _, name := range names {
		proof, err := s.ReadProof(PolicyDir, name)
		if err != nil {
			s.SetAside(err, PolicyDir, name)
			continue
		}
		next, err := chain.Adopt(proof)
		var fork *policy.Fork
		switch {
		case err == nil:
			chain = next
		case errors.Is(err, policy.ErrKnown):
		case errors.As(err, &fork):
			if err := s.PutFork(fork); err != nil {
				return chain, err
			}
			s.SetAside(err, PolicyDir, name)
		default:
			s.SetAside(err, PolicyDir, name)
		}
	}
	return chain, nil
}

// ReadProof reads a file that holds one signed statement.
func (s *Spool) ReadProof(parts ...string) (statement.Proof, error) {
	data, err := s.Read(parts...)
	if err != nil {
		return statement.Proof{}, err
	}
	return statement.ParseProof(data)
}

// loadDossiers reads all dossiers and sets aside those that cannot be read.
func (s *Spool) loadDossiers() (map[broker.Stem]broker.Dossier, map[broker.Stem]ProviderKeys, error) {
	names, err := s.List(DossierDir)
	if err != nil {
		return nil, nil, err
	}
	found, keys := map[broker.Stem]broker.Dossier{}, map[broker.Stem]ProviderKeys{}
	for _, name := range names {
		d, err := s.readDossier(name)
		if err != nil {
			s.SetAside(err, DossierDir, name)
			continue
		}
		found[d.Stem()], keys[d.Stem()] = d.Dossier, d.ProviderKeys
	}
	return found, keys, nil
}

// addTombstones writes a tombstone for every end that a dossier contains, because a broker may show the dossier again
// without it. On a host that was removed, it ends every grant.
func (s *Spool) addTombstones(c Contents) error {
	for _, d := range c.Dossiers {
		request := d.Request.Hash()
		if _, known := c.Tombstones[request]; known || d.Ended == nil && c.Removed == nil {
			continue
		}
		t := Tombstone{How: EndedByRevoke, At: statement.TimeOf(s.now())}
		if d.Ended != nil {
			t = Tombstone{How: HowEnded(d.Ended.How), At: d.Ended.At}
		}
		t.Span = d.Span()
		if err := s.PutTombstone(request, t); err != nil {
			return err
		}
		c.Tombstones[request] = t
	}
	return nil
}

// addSpans gives each tombstone the span of its dossier, if that is still there. One without any span gets the widest.
func (s *Spool) addSpans(c Contents) {
	for request, t := range c.Tombstones {
		if d, held := c.Dossiers[broker.StemOf(request)]; held {
			t.Span = d.Span()
		}
		t.Span = cmp.Or(t.Span, broker.WidestSpan(cmp.Or(t.At, max(c.NewestTime, statement.TimeOf(s.now())))))
		c.Tombstones[request] = t
	}
}

func (s *Spool) readDossier(name string) (dossierFile, error) {
	data, err := s.Read(DossierDir, name)
	if err != nil {
		return dossierFile{}, err
	}
	var d dossierFile
	if err := statement.DecodeStrict(data, &d); err != nil {
		return dossierFile{}, err
	}
	if want := string(d.Stem()) + ".json"; name != want {
		return dossierFile{}, fmt.Errorf("the file contains the grant proof that belongs in %s", want)
	}
	return d, nil
}

// loadTombstones reads all tombstones. The file name is enough: a damaged tombstone still ends its grant.
func (s *Spool) loadTombstones() (map[statement.Hash]Tombstone, error) {
	names, err := s.List(TombstoneDir)
	if err != nil {
		return nil, err
	}
	found := map[statement.Hash]Tombstone{}
	for _, name := range names {
		request, err := statement.ParseHash(strings.TrimSuffix(name, ".json"))
		if err != nil {
			s.SetAside(err, TombstoneDir, name)
			continue
		}
		found[request] = s.readTombstone(name)
	}
	return found, nil
}

func (s *Spool) readTombstone(name string) Tombstone {
	var t Tombstone
	data, err := s.Read(TombstoneDir, name)
	if err == nil {
		err = statement.DecodeStrict(data, &t)
	}
	if err != nil {
		s.log.Error("the file that marks a grant as ended is damaged; the grant stays ended", "file", name, "error", err)
		return Tombstone{How: EndedByRevoke}
	}
	return t
}

// CheckNewest returns an error if the policy is older than one that this host has verified before: a lost file must
// not give back what a later revision took away.
func (s *Spool) CheckNewest(chain policy.Chain) error {
	data, err := s.Read(NewestPolicyFile)
	if errors.Is(err, fs.ErrNotExist) {
		return s.PutJSON(chain.Ref(), NewestPolicyFile)
	}
	var newest statement.PolicyRef
	if err == nil {
		err = statement.DecodeStrict(data, &newest)
	}
	if err != nil {
		s.SetAside(err, NewestPolicyFile)
		return fmt.Errorf("the file that names the newest policy revision is damaged: %w", err)
	}
	if chain.Place(newest) != policy.Known {
		return fmt.Errorf("this host has verified policy revision %d before, but its file is now missing: restore "+
			"%s, or wait for a broker to send it again",
			newest.Revision, s.Path(PolicyDir, PolicyName(newest.Revision)))
	}
	if newest.Revision < chain.Ref().Revision {
		return s.PutJSON(chain.Ref(), NewestPolicyFile)
	}
	return nil
}

// CheckForks returns an error for each fork whose stored evidence verifies.
func (s *Spool) CheckForks(chain policy.Chain) error {
	names, err := s.List(forkDir)
	if err != nil {
		return err
	}
	var forks []error
	for _, name := range names {
		proof, err := s.ReadProof(forkDir, name)
		if err == nil {
			_, err = chain.Advance(proof)
		}
		if errors.Is(err, policy.ErrFork) {
			forks = append(forks, err)
		}
	}
	return errors.Join(forks...)
}

// ErrNotEnrolled means that the spool has no enrolment. One that is damaged gives another error.
var ErrNotEnrolled = errors.New("this host is not enrolled; run pim-hostd join LINE, or pim-hostd enrol TOKENFILE")

// ReadPolicy is Policy for the spool in dir. Unlike NewSpool it makes no directories and changes no modes.
func ReadPolicy(dir string, log *slog.Logger) (policy.Chain, broker.Host, error) {
	return (&Spool{dir: dir, log: log}).Policy()
}

// Policy returns the name and labels of this host and the newest policy that its spool proves. It changes nothing, so
// it may run beside an agent.
func (s *Spool) Policy() (policy.Chain, broker.Host, error) {
	enrolment, err := s.LoadEnrolment()
	if err != nil {
		return policy.Chain{}, broker.Host{}, err
	}
	chain := enrolment.Chain
	for {
		next := PolicyName(chain.Ref().Revision + 1)
		proof, err := s.ReadProof(PolicyDir, next)
		if errors.Is(err, fs.ErrNotExist) {
			host, _ := enrolment.HostUnder(chain) // outside its pool it goes on enforcing
			return chain, host, nil
		}
		if err == nil {
			chain, err = chain.Adopt(proof)
		}
		if err != nil {
			return policy.Chain{}, broker.Host{}, fmt.Errorf("state file %s: %w", next, err)
		}
	}
}
