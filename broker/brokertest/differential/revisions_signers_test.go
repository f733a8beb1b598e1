package differential

import (
	"maps"
	"slices"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// signing is a revision that is about to be signed.
type signing struct {
	d    *generate.Deployment // the deployment up to the previous revision
	next *policy.Document
	keys []generate.Key // not empty; stewards come before custodians

	forge func(payload []byte) statement.Proof // if set, it makes the first signature
}

// chooseSigners returns enough stewards, enough custodians, or both.
func (h *history) chooseSigners(d *generate.Deployment, next *policy.Document) []generate.Key {
	stewards := d.Stewards(next)
	custodians := d.Custodians()
	both := slices.Concat(stewards, custodians)
	keys := generate.Pick(h.Rand, stewards, stewards, stewards, both, both, custodians, custodians)
	if len(keys) == 0 {
		keys = stewards
	}
	if len(keys) == 0 { // too few stewards have the MFA that the revision requires
		keys = append(keys, d.User(d.Chain.Current().Stewards.People[0]).Key)
	}
	return keys
}

// sign signs a revision. flawed is the percentage of calls in which the signatures get a random flaw.
func (h *history) sign(d *generate.Deployment, doc policy.Document, keys []generate.Key, flawed int) statement.Proof {
	s := &signing{d: d, next: &doc, keys: slices.Clone(keys)}
	if generate.Chance(h.Rand, flawed) {
		flaw := generate.Pick(h.Rand, signerFlaws...)
		flaw.apply(s)
		h.Count("signers: " + flaw.name)
		h.logf("  signed with a flaw: %s", flaw.name)
	}
	p := d.SignPolicy(doc, s.keys...)
	if s.forge != nil {
		p.Signatures[0] = s.forge(p.Payload).Signatures[0]
	}
	h.Rand.Shuffle(len(p.Signatures), func(i, j int) {
		p.Signatures[i], p.Signatures[j] = p.Signatures[j], p.Signatures[i]
	})
	return p
}

// signerFlaws each make one small change to the signatures of a revision. Some leave it valid; the model decides which.
var signerFlaws = []struct {
	name  string
	apply func(*signing)
}{
	{"a key file instead of a security key", func(s *signing) { s.keys[0] = s.otherKey(s.keys[0], false) }},
	{"no PIN", func(s *signing) { s.keys[0].PIN = false }},
	{"no touch", func(s *signing) { s.keys[0].Touch = false }},
	{"the first is missing", func(s *signing) { s.keys = s.keys[min(1, len(s.keys)-1):] }},
	{"the last is missing", func(s *signing) { s.keys = s.keys[:max(1, len(s.keys)-1)] }},
	{"the first and the last are missing", func(s *signing) {
		s.keys = slices.Concat(s.d.Stewards(s.next), s.d.Custodians(), s.keys[:1])
		if len(s.keys) > 3 {
			s.keys = s.keys[1 : len(s.keys)-2]
		}
	}},
	{"one steward with two keys", func(s *signing) { s.keys[min(1, len(s.keys)-1)] = s.otherKey(s.keys[0], true) }},
	{"the first key twice", func(s *signing) { s.keys[min(1, len(s.keys)-1)] = s.keys[0] }},
	{"the last key twice", func(s *signing) { s.keys[max(0, len(s.keys)-2)] = s.keys[len(s.keys)-1] }},
	{"the new stewards", func(s *signing) {
		s.keys = nil
		for _, steward := range s.next.Stewards.People[:s.next.Stewards.Threshold] {
			keys := s.next.People[steward].Keys
			s.keys = append(s.keys, generate.KeyFor(keys[max(0, slices.IndexFunc(keys, statement.Key.SecurityKey))]))
		}
	}},
	{"the new custodians", func(s *signing) {
		if b := s.next.Breakglass; b != nil {
			s.keys = generate.Pick(s.d.Rand, nil, s.d.Stewards(s.next))
			for _, name := range slices.Sorted(maps.Keys(b.Custodians))[:b.Needed] {
				s.keys = append(s.keys, generate.KeyFor(b.Custodians[name]))
			}
		}
	}},
	{"another user instead", func(s *signing) { s.keys[0] = s.keyOfNonSteward() }},
	{"an operator instead", func(s *signing) { s.keys[0] = s.d.Operator().Key }},
	{"a stranger as well", func(s *signing) {
		s.keys = append(s.keys, generate.Pick(s.d.Rand, generate.SecurityKey("stranger"), s.keyOfNonSteward()))
	}},
	{"a broker instead", func(s *signing) {
		s.keys[0] = generate.Ed25519Key(generate.Pick(s.d.Rand, "b1 ca", "b1 identity", "b1 log"))
	}},
	{"a passkey instead", func(s *signing) {
		owner, _ := s.d.Chain.Current().KeyOwner(s.keys[0].Public)
		s.keys[0] = generate.Passkey(string(owner))
	}},
	{"another namespace", func(s *signing) {
		s.forge = func(payload []byte) statement.Proof {
			return s.d.SignPayload(statement.KindDecision, payload, s.keys[0])
		}
	}},
	{"a signature of other bytes", func(s *signing) {
		s.forge = func(payload []byte) statement.Proof {
			return s.d.SignPayload(statement.KindPolicy, payload[1:], s.keys[0])
		}
	}},
}

// weakerMFA are the flaws that weaken the MFA of one signature.
var weakerMFA = signerFlaws[:3]

// otherKey returns another key of the same user, if they have one of that kind, and otherwise the same key.
func (s *signing) otherKey(key generate.Key, isSecurityKey bool) generate.Key {
	doc := s.d.Chain.Current()
	owner, _ := doc.KeyOwner(key.Public)
	for _, other := range doc.People[owner].Keys {
		if other != key.Public && other.SecurityKey() == isSecurityKey {
			return generate.KeyFor(other)
		}
	}
	return key
}

func (s *signing) keyOfNonSteward() generate.Key {
	doc := s.d.Chain.Current()
	users := slices.DeleteFunc(slices.Sorted(maps.Keys(doc.People)), doc.Steward)
	withMFA := slices.DeleteFunc(slices.Clone(users), func(p statement.Person) bool { return !doc.HasSecurityKey(p) })
	return s.d.User(generate.Pick(s.d.Rand, append(withMFA, users[0])...)).Key
}

// headerFlaws each give a revision the wrong number, predecessor or format.
var headerFlaws = []struct {
	name  string
	apply func(d *generate.Deployment, doc *policy.Document)
}{
	{"a number too high", func(_ *generate.Deployment, doc *policy.Document) { doc.Revision++ }},
	{"a number too low", func(_ *generate.Deployment, doc *policy.Document) { doc.Revision-- }},
	{"an older predecessor", func(d *generate.Deployment, doc *policy.Document) {
		doc.Previous = d.Chain.Until(max(doc.Revision-2, 1)).Ref().Hash.String()
	}},
	{"another deployment's predecessor", func(_ *generate.Deployment, doc *policy.Document) {
		doc.Previous = statement.HashOf([]byte("another deployment")).String()
	}},
	{"another deployment's start", func(_ *generate.Deployment, doc *policy.Document) {
		doc.Revision = 1
		doc.Previous = ""
		doc.Expires = doc.Expires.Add(1)
	}},
	{"the oldest format that fits", func(_ *generate.Deployment, doc *policy.Document) {
		doc.Stewards.Delay = 0
		doc.Stewards.SecondFactor = policy.NoFactor
		doc.HostLabels = nil
		doc.V = doc.MinVersion()
	}},
}
