package server

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"filippo.io/age"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
)

// This file keeps users' TOTP secrets ("seeds") readable by every broker. When a user sets up TOTP, the secret is
// encrypted to the brokers that the policy lists at that time. If the policy later lists a new broker key, the leader
// re-encrypts the secret. A leader that cannot decrypt it asks another broker to do the job. The plaintext exists only
// in memory.

// Intervals between checks for TOTP secrets that need re-encryption.
const (
	resealEvery      = 2 * time.Second
	resealRetryEvery = 30 * time.Second // the longer interval after a round in which some re-encryptions failed
)

// recipients maps each broker in a policy to an ID for its key. An encrypted TOTP secret contains the IDs of the keys
// that can decrypt it.
type recipients map[statement.BrokerName]totp.Recipient

func recipientsOf(doc *policy.Document) recipients {
	all := recipients{}
	for name, listed := range doc.Brokers {
		all[name] = totp.RecipientOf(listed)
	}
	return all
}

// lacking returns the brokers that a TOTP secret is not encrypted to, sorted.
func (all recipients) lacking(sealed []byte) (names []statement.BrokerName) {
	for name, recipient := range all {
		if !recipient.In(sealed) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// ResealSeeds keeps every TOTP secret encrypted to every broker in the policy. It acts only on the leader, and runs
// until ctx ends.
func (s *Server) ResealSeeds(ctx context.Context) {
	for pause, logged := resealEvery, 0; backoff.Sleep(ctx, pause); {
		left, err := s.resealOnce(ctx)
		pause = resealEvery
		if left > 0 {
			pause = resealRetryEvery
		}
		if left > 0 && left != logged {
			s.log.Warn("CODES: some TOTP secrets are not encrypted to every broker", "people", left, "error", err, "hint",
				"see CHANGING BROKERS in pim-brokerd(8)")
		}
		logged = left
	}
}

// resealOnce re-encrypts the TOTP secrets that some broker cannot decrypt. It returns how many failed, and one of the
// errors.
func (s *Server) resealOnce(ctx context.Context) (left int, why error) {
	var doc *policy.Document
	stale := map[statement.Person][]byte{}
	if err := s.readAsLeader(ctx, func(state *fsm.State) {
		doc = state.Chain().Current()
		brokers := recipientsOf(doc)
		for person, sealed := range state.SealedSeeds() {
			if _, listed := doc.People[person]; listed && len(brokers.lacking(sealed)) > 0 {
				stale[person] = sealed
			}
		}
	}); err != nil || len(stale) == 0 {
		return 0, nil // this broker is not the leader, or there is nothing to do
	}

	answering := maps.Clone(doc.Brokers)
	for people := range slices.Chunk(lists.SortedKeys(stale), event.MaxResealed) {
		var seeds []broker.ResealedSeed
		for _, person := range people {
			seed, err := s.reseal(doc, person, stale[person])
			if errors.Is(err, totp.ErrForeign) {
				seed, err = s.askToReseal(ctx, doc, answering, person)
			}
			if err != nil {
				left++
				why = err
				continue
			}
			seeds = append(seeds, seed)
		}
		if len(seeds) == 0 {
			continue
		}
		if _, err := s.cluster.Propose(ctx, fsm.Reseal(seeds, s.now())); err != nil {
			left += len(seeds)
			why = err
		}
	}
	return left, why
}

// reseal decrypts a TOTP secret with this broker's current or former keys, and encrypts it to all brokers in a policy.
func (s *Server) reseal(doc *policy.Document, of statement.Person, sealed []byte) (broker.ResealedSeed, error) {
	again, err := totp.Reseal(sealed, of, append([]age.Identity{s.seal}, s.formerSeals...), doc)
	return broker.ResealedSeed{Person: of, Was: statement.HashOf(sealed), Sealed: again}, err
}

// askToReseal tries the brokers one by one until one re-encrypts a user's TOTP secret. It deletes unresponsive brokers
// from the map, so that a dead broker costs one timeout in total instead of one per user.
func (s *Server) askToReseal(ctx context.Context, doc *policy.Document,
	answering map[statement.BrokerName]policy.Broker, of statement.Person) (broker.ResealedSeed, error) {
	for _, name := range lists.SortedKeys(answering) {
		if s.peers == nil {
			break
		}
		seed, err := s.peers.ResealedSeed(ctx, answering[name], of)
		if err != nil && broker.KindOf(err) != broker.Missing {
			delete(answering, name)
		}
		if err != nil || seed.Person != of || len(recipientsOf(doc).lacking(seed.Sealed)) > 0 {
			continue
		}
		if opened, err := totp.Unseal(seed.Sealed, s.seal); err == nil && opened.Person == of {
			return seed, nil
		}
	}
	return broker.ResealedSeed{}, errors.New("no reachable broker can decrypt the TOTP secret of " + string(of))
}

// peerSeed re-encrypts a user's TOTP secret for the leader. The caller supplies neither the secret nor the recipients:
// both come from this broker's state.
func (s *Server) peerSeed(_ http.ResponseWriter, r *http.Request) (any, error) {
	if err := s.checkPeer(r); err != nil {
		return nil, err
	}

	person := statement.Person(r.PathValue("person"))
	var doc *policy.Document
	var sealed []byte
	if err := s.cluster.ReadLinearizable(r.Context(), func(state *fsm.State) {
		doc = state.Chain().Current()
		sealed, _ = state.SealedSeed(person)
	}); err != nil {
		return nil, err
	}

	seed, err := s.reseal(doc, person, sealed)
	if err != nil {
		return nil, broker.Refusef(broker.Missing, "", "this broker cannot decrypt that user's TOTP secret: %w", err)
	}
	return seed, nil
}
