package model

import (
	"cmp"
	"slices"
	"strings"
)

// mayOperate reports whether a user is an operator, or may request a role that makes them one. It does not require an
// active grant of that role. A host could not check whether the grant was active when a message was signed, because the
// signer can write any time into the message.
func (p *Policy) mayOperate(user string) bool {
	for _, role := range p.Roles {
		for _, e := range slices.Concat(role.eligibilities(), role.Active) {
			if role.Admin == "operator" && p.isAmong(actor{name: user, listed: true}, e.Who) {
				return true
			}
		}
	}
	return slices.Contains(p.Operators, user)
}

// checkOperator checks that an operator signed the message, with one of their keys in the policy and with the MFA that
// the policy requires of operators.
func (p *Policy) checkOperator(m *message) Reason {
	switch {
	case !p.lists(m.Person, m.signature.Key):
		return UnlistedKey
	case !p.mayOperate(m.Person):
		return NotAdmin
	case !m.signature.shows(p.OperatorSecondFactor):
		return MissingMFA
	}
	return OK
}

// Admit checks a host token, and returns the host that it lets a machine enrol as. The signer must be an operator, a
// pool's key or a pool's cloud instance.
func (c Chain) Admit(token Signed, published Published, now Time) (Host, Reason) {
	m := decode(token)
	switch why := c.checkToken(m, published, now); {
	case why != OK:
		return Host{}, why
	case now+skew < m.Created:
		return Host{}, NotYet
	case now > min(m.Expires, m.NotAfter):
		return Host{}, Expired
	}
	return Host{Name: m.Name, Labels: m.Labels, Pool: m.Pool, Admitted: cmp.Or(m.Admitted, m.Created)}, OK
}

func (c Chain) checkToken(m *message, published Published, now Time) Reason {
	if why := c.checkHeader(m, "host-token"); why != OK {
		return why
	}

	p := c.Newest()
	var addresses []string
	for _, address := range m.Addresses {
		address, _, _ = strings.Cut(strings.TrimPrefix(address, "["), "]") // [address]:port
		addresses = append(addresses, strings.TrimSuffix(address, "."))
	}

	if m.Pool == "" {
		for _, pool := range p.Pools {
			if pool.hasName(m.Name) || slices.ContainsFunc(addresses, pool.hasName) {
				return NotInPool
			}
		}
		return p.checkOperator(m)
	}

	pool := p.Pools[m.Pool]
	if !pool.hasName(m.Name) || len(m.Labels) > 0 || len(addresses) != 1 || !inNetworks(addresses[0], pool.Networks) {
		return NotInPool
	}
	if m.SignIn == nil {
		if !slices.Contains(pool.Keys, m.signature.Key) {
			return UnlistedKey
		}
		return OK
	}

	a, why := c.identify(m, published)
	if why == OK && now >= a.until {
		return Expired
	}
	instance := a.claims.text(pool.Instance)
	instance = instance[strings.LastIndex(instance, "/")+1:]
	if why == OK && (!a.machine || a.name != pool.By || m.Name != strings.Replace(pool.Names, "*", instance, 1)) {
		return NotInPool
	}
	return why
}

// hasName reports whether a name matches the pool's pattern, whose star matches some characters other than a dot.
func (p Pool) hasName(name string) bool {
	prefix, suffix, isPattern := strings.Cut(p.Names, "*")
	rest, begins := strings.CutPrefix(name, prefix)
	star, ends := strings.CutSuffix(rest, suffix)
	return isPattern && begins && ends && star != "" && !strings.Contains(star, ".")
}

// Block is the content of a verified message that blocks a user's keys or, if Lift is set, unblocks them.
type Block struct {
	Keys     []string // the keys that are actually blocked or unblocked
	Of       string   // the user who owns the keys
	Lift     bool
	Revision uint64
	At       Time
}

// isNewerThan reports whether b names a later policy revision than the other block, or the same revision and a later
// time.
func (b Block) isNewerThan(other Block) bool {
	return cmp.Or(cmp.Compare(b.Revision, other.Revision), cmp.Compare(b.At, other.At)) > 0
}

// Block checks a message that blocks or unblocks keys, as a host does.
//
// A block only takes access away, so the check is lenient. It is enough that the signer had the right to block under
// the policy revision that the message names, or under any later revision. The message may even name a revision that
// the host does not have yet.
//
// An unblock must be signed by a current steward, and cannot be for that steward's own keys.
func (c Chain) Block(s Signed) (Block, Reason) {
	m := decode(s)
	newest := c.Newest()
	if !m.Lift && m.Policy.Revision > newest.Revision {
		m.Policy.Revision = newest.Revision
		m.Policy.Hash = newest.Hash
	}
	if why := c.checkHeader(m, "block"); why != OK {
		return Block{}, why
	}

	mayBlock := func(p *Policy) bool {
		return p.lists(m.Person, m.signature.Key) && !slices.Contains(p.Blockers, m.Person) &&
			(m.Of == m.Person || p.mayOperate(m.Person) || p.listsSteward(m.signature.Key))
	}
	since := c[m.Policy.Revision-1:]
	needsBlocker := !m.Lift && !slices.ContainsFunc(since, mayBlock)
	switch {
	case needsBlocker && !slices.ContainsFunc(since, m.isByBlocker):
		return Block{}, NotAdmin
	case m.Lift && (!mayBlock(newest) || !newest.listsSteward(m.signature.Key) || m.Of == m.Person):
		return Block{}, NotAdmin
	case m.Lift && !m.signature.shows(newest.Stewards.SecondFactor):
		return Block{}, MissingMFA
	}

	keys := filter(m.Keys, func(key string) bool { return m.Lift || c.canBlock(m.Of, key) })
	if needsBlocker {
		keys = filter(keys, func(key string) bool { return !newest.protects(newest.ownerOf(key)) })
	}
	return Block{Keys: keys, Of: m.Of, Lift: m.Lift, Revision: m.Policy.Revision, At: m.Created}, OK
}

// canBlock reports whether a block of this user may include the key. The key must have belonged to the user in some
// revision, and must not now be a custodian's or a CA's key.
func (c Chain) canBlock(user, key string) bool {
	return slices.ContainsFunc(c, func(p *Policy) bool { return p.ownerOf(key) == user }) &&
		!slices.Contains(c.Newest().custodianKeys(), key) && !c.Newest().isCA(key)
}

// Restore checks a message that says that the brokers were restored from a backup. Such a message invalidates every
// request made up to its time. The first signature must be an operator's. If the policy has custodians, enough of them
// must sign too.
func (c Chain) Restore(s Signed) (epoch uint64, at Time, why Reason) {
	first := min(1, len(s.Signatures))
	m := decode(Signed{Payload: s.Payload, Signatures: s.Signatures[:first]})
	p := c.Newest()
	byCustodian := func(s Signature) bool { return s.isFor("restore") && slices.Contains(p.custodianKeys(), s.Key) }
	switch why := cmp.Or(c.checkHeader(m, "restore"), p.checkOperator(m)); {
	case why != OK:
		return 0, 0, why
	case !all(s.Signatures[first:], byCustodian):
		return 0, 0, BadSignature
	case p.Breakglass != nil && !p.enoughCustodians(s):
		return 0, 0, TooFewCustodians
	}
	return m.Epoch, m.Created, OK
}

// Removal checks a message that removes a host, and returns that host's name and identity key. The signer must be an
// operator in the policy revision that the message names, so the removal stays valid after that operator has left.
func (c Chain) Removal(s Signed) (name, identity string, why Reason) {
	m := decode(s)
	if why := c.checkHeader(m, "removal"); why != OK {
		return "", "", why
	}
	return m.Name, m.Identity, c[m.Policy.Revision-1].checkOperator(m)
}
