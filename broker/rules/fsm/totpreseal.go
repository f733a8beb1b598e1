package fsm

import (
	"iter"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Reseal returns the command that stores re-encrypted TOTP seeds, which must be sorted by user. The command is
// idempotent.
func Reseal(seeds []broker.ResealedSeed, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: ResealFactors, Seeds: seeds}
}

// SealedSeeds iterates over all users' encrypted TOTP seeds, in no particular order.
func (s *State) SealedSeeds() iter.Seq2[statement.Person, []byte] {
	return func(yield func(statement.Person, []byte) bool) {
		for person, f := range s.factors {
			if len(f.Sealed) > 0 && !yield(person, f.Sealed) {
				return
			}
		}
	}
}

// resealFactors logs TOTP seeds that the leader has re-encrypted. It skips a user whose seed was reset or replaced
// after the leader read it, so that an old seed never comes back.
func (t *transition) resealFactors(seeds []broker.ResealedSeed) error {
	if t.rules < feature.TOTPReencryption {
		return broker.Refuse(broker.Invalid, "rules-too-old", feature.TOTPReencryption)
	}

	most := statement.MaxSealed
	if t.rules < feature.NewKeyTypes {
		most = maxOldSealed
	}
	var taken []broker.ResealedSeed
	var last statement.Person
	for _, seed := range seeds[:min(len(seeds), event.MaxResealed)] {
		held, _ := t.state.SealedSeed(seed.Person)
		if last < seed.Person && len(held) > 0 && seed.Was == statement.HashOf(held) &&
			len(seed.Sealed) > 0 && len(seed.Sealed) <= most {
			taken = append(taken, seed)
			last = seed.Person
		}
	}

	if len(taken) > 0 {
		t.addEvent(&event.FactorsResealed{Seeds: taken})
	}
	return nil
}

// resealFactors replaces only the encrypted seeds. Used codes stay used, and failed attempts stay counted.
func (s *State) resealFactors(e *event.FactorsResealed) {
	for _, seed := range e.Seeds {
		if held := s.factors[seed.Person]; held != nil {
			f := *held
			f.Sealed = seed.Sealed
			f.Was = seed.Was
			s.putTOTP(&f)
		}
	}
}
