package generate

import (
	"bytes"
	"slices"

	"github.com/hiddeco/sshsig"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// onAny returns a flaw that applies to every message.
func onAny(name string, apply func(*Deployment, Message)) messageFlaw {
	return onlyIf(name, func(*Actor) bool { return true }, apply)
}

func onlyIf(name string, fits func(*Actor) bool, apply func(*Deployment, Message)) messageFlaw {
	return messageFlaw{name, func(d *Deployment, m Message) bool {
		if !fits(m.By) {
			return false
		}
		apply(d, m)
		return true
	}}
}

func usesSecurityKey(a *Actor) bool { return a.Key.isSecurityKey() }

func usesPasskey(a *Actor) bool { return a.Key.isPasskey() }

func isListedName(a *Actor) bool { return slices.Contains(Users, a.Person) }

var signatureFlaws = []messageFlaw{
	onAny("key of a stranger, a broker or a custodian", func(d *Deployment, m Message) {
		m.By.Key = Pick(d.Rand, PlainKey("stranger"), SecurityKey("stranger"), PlainKey("b1 identity"),
			PlainKey("b1 ca"), PlainKey("custodian c1"), PlainKey("pool app"))
	}),
	onAny("key of another user", func(d *Deployment, m Message) { m.By.Key = d.User(d.otherUser(m.By.Person)).Key }),
	onAny("in another user's name", func(d *Deployment, m Message) { m.By.Person = d.otherUser(m.By.Person) }),
	onlyIf("key that another revision may list", isListedName, func(d *Deployment, m Message) {
		name := string(m.By.Person) + Pick(d.Rand, "", " 2")
		m.By.Key = Pick(d.Rand, PlainKey(name), SecurityKey(name))
	}),
	onlyIf("plain key instead of a security key", usesSecurityKey, func(_ *Deployment, m Message) {
		m.By.Key = PlainKey(string(m.By.Person))
	}),
	onlyIf("security key without PIN", usesSecurityKey, func(_ *Deployment, m Message) { m.By.Key.PIN = false }),
	onlyIf("security key without touch", usesSecurityKey, func(_ *Deployment, m Message) { m.By.Key.Touch = false }),
	onlyIf("PIN flag set after signing", usesSecurityKey, func(_ *Deployment, m Message) {
		m.By.Key.PIN = false
		m.By.Tamper = flipBit(5, 0x04) // the signature ends with a byte of flags and a four-byte counter; 0x04 is the PIN flag
	}),
	onlyIf("passkey instead of a key", isListedName, func(d *Deployment, m Message) {
		m.By.Key = Passkey(string(m.By.Person))
		m.By.Key.Origin = string(d.doc().Page)
		m.By.Key.Synced = Chance(d.Rand, 30)
	}),
	onlyIf("token instead of a listed key", isListedName, func(d *Deployment, m Message) {
		m.By.Token = d.SSO("corp", string(m.By.Person), m.Head.Created, some(d.Rand, 1, "dev", "leads", "x")...).Token
		m.By.Key = Pick(d.Rand, PlainKey("stranger"), SecurityKey("stranger"))
	}),
	onlyIf("listed key with a token of partner", isListedName, func(d *Deployment, m Message) {
		m.By.Token = d.SSO("partner", string(m.By.Person), m.Head.Created).Token
	}),
	onAny("other namespace", func(d *Deployment, m Message) {
		m.By.Namespace = Pick(d.Rand, without(append([]statement.Kind{statement.KindSession, statement.KindPolicy},
			planKinds...), m.Head.Kind)...)
	}),
	onAny("damaged signature", func(_ *Deployment, m Message) { m.By.Tamper = flipBit(9, 0x01) }),
	onAny("signature moved from another message", func(d *Deployment, m Message) {
		was := []byte(m.Head.Nonce)
		is := []byte(nonce(d.Rand))
		m.By.Tamper = func(p statement.Proof) statement.Proof {
			return statement.Proof{Payload: bytes.Replace(p.Payload, was, is, 1), Signatures: p.Signatures}
		}
	}),
	onAny("no signature, or two", func(d *Deployment, m Message) {
		kind := m.Head.Kind
		keys := Pick(d.Rand, nil, []Key{m.By.Key, PlainKey("stranger")}, []Key{m.By.Key, m.By.Key})
		m.By.Tamper = func(p statement.Proof) statement.Proof { return d.SignPayload(kind, p.Payload, keys...) }
	}),
	onAny("message of another kind", func(d *Deployment, m Message) {
		by := m.By.clone()
		head := *m.Head
		head.Kind = statement.KindSession
		by.Tamper = nil
		m.By.Tamper = func(statement.Proof) statement.Proof {
			return d.Sign(&statement.Session{Head: head, Key: PlainKey("stranger").Public, Until: head.Created + 1}, by)
		}
	}),
	onAny("forbidden encoding or hash", signForbiddenForm),
	onAny("unknown version", func(_ *Deployment, m Message) { m.Head.V++ }),
	onAny("other deployment", func(d *Deployment, m Message) { m.Head.Deployment = randomHash(d.Rand) }),
	onAny("foreign revision", func(d *Deployment, m Message) {
		m.Head.Policy.Hash = Pick(d.Rand, randomHash(d.Rand), d.Chain.Deployment())
	}),
	onAny("future revision", func(d *Deployment, m Message) {
		m.Head.Policy.Revision = d.Chain.Ref().Revision + Pick[uint64](d.Rand, 1, 9)
	}),
	onAny("older revision", func(d *Deployment, m Message) {
		m.Head.Policy = d.Chain.Until(1 + d.Rand.Uint64N(d.Chain.Ref().Revision)).Ref()
	}),
}

var passkeyFlaws = []messageFlaw{
	onlyIf("passkey on another page", usesPasskey, func(d *Deployment, m Message) {
		m.By.Key.Origin = string(Pick(d.Rand, Page, Page+":8443", Page+".evil.test", "https://evil.approve.example",
			policy.Page("http://approve.example")))
	}),
	onlyIf("passkey on another port", usesPasskey, func(_ *Deployment, m Message) {
		m.By.Key.Origin = string(Page + ":9443")
	}),
	onlyIf("passkey in a frame", usesPasskey, func(d *Deployment, m Message) {
		m.By.Key.Framed = true
		m.By.Key.hasTopOrigin = Chance(d.Rand, 50)
	}),
	onlyIf("passkey's counter changed after signing", usesPasskey, func(_ *Deployment, m Message) {
		m.By.Tamper = func(p statement.Proof) statement.Proof {
			// In the signature, the counter is followed by a four-byte length and then the origin's URL.
			afterCounter := max(bytes.Index(p.Signatures[0], []byte("https://"))-4, 1)
			return flipBit(len(p.Signatures[0])-afterCounter+1, 0x01)(p)
		}
	}),
	onlyIf("passkey's flags announce data that is missing", usesPasskey, func(d *Deployment, m Message) {
		m.By.Key.extraFlags = Pick[byte](d.Rand, 0x40, 0x80)
		m.By.Key.isWeak = true
	}),
	onlyIf("synced passkey", usesPasskey, func(_ *Deployment, m Message) { m.By.Key.Synced = true }),
	onlyIf("passkey without PIN or touch", usesPasskey, func(d *Deployment, m Message) {
		m.By.Key.PIN = Chance(d.Rand, 30)
		m.By.Key.Touch = !m.By.Key.PIN
	}),
	onlyIf("passkey that is not listed", usesPasskey, func(_ *Deployment, m Message) {
		m.By.Key = Passkey("stranger")
	}),
	onlyIf("passkey of another user", usesPasskey, func(d *Deployment, m Message) {
		m.By.Key = Passkey(string(d.otherUser(m.By.Person)))
	}),
	onlyIf("passkey with a token", usesPasskey, func(d *Deployment, m Message) {
		m.By.Token = d.SSO("corp", string(m.By.Person), m.Head.Created, "leads").Token
	}),
	onlyIf("passkey's signature moved", usesPasskey, func(d *Deployment, m Message) {
		key := m.By.Key
		kind := m.Head.Kind
		m.By.Tamper = func(p statement.Proof) statement.Proof {
			return statement.Proof{Payload: p.Payload, Signatures: d.SignPayload(kind, []byte("{}"), key).Signatures}
		}
	}),
}

// flipBit returns a Tamper function that flips a bit in the first signature, fromEnd bytes before its end.
func flipBit(fromEnd int, bit byte) func(statement.Proof) statement.Proof {
	return func(p statement.Proof) statement.Proof {
		p.Signatures = slices.Clone(p.Signatures)
		p.Signatures[0] = slices.Clone(p.Signatures[0])
		p.Signatures[0][len(p.Signatures[0])-fromEnd] ^= bit
		return p
	}
}

// signForbiddenForm signs a message correctly, but with an encoding or hash that the format forbids. The model does not
// check encodings, so the signature is not recorded, which makes the model treat it as invalid.
func signForbiddenForm(d *Deployment, m Message) {
	key := m.By.Key
	kind := m.Head.Kind
	end := Pick(d.Rand, "}", "} ", `,"sudo":true}`, `,"v":1}`)
	hash := sshsig.HashSHA512
	if end == "}" {
		hash = sshsig.HashSHA256
	}
	m.By.Tamper = func(p statement.Proof) statement.Proof {
		payload := slices.Concat(p.Payload[:len(p.Payload)-1], []byte(end))
		return statement.Proof{Payload: payload, Signatures: [][]byte{key.sign(kind, hash, payload)}}
	}
}
