package broker

import (
	"net/netip"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// CheckPoolToken refuses a host token that its pool does not admit under the current policy. It returns the last moment
// at which a machine may enrol with it.
func CheckPoolToken(c policy.Chain, token statement.HostToken, o statement.Opened) (until statement.Time, err error) {
	if err := CheckPoolMember(c.Current(), token, o.Signers[0].Key); err != nil {
		return 0, err
	}
	until = min(token.Expires, token.NotAfter)
	if token.SignIn.IsZero() {
		return until, nil
	}
	signIn, err := Identify(c, o)
	if err != nil {
		return 0, err
	}
	return min(until, signIn.Until-1), nil
}

// CheckPoolMember is CheckPoolToken without the provider's signature, for a token that was verified before: it says
// whether a policy still admits the host. signer is the key that signed the host token.
func CheckPoolMember(doc *policy.Document, token statement.HostToken, signer statement.Key) error {
	pool, err := PoolWith(doc, token.Pool, token.Name)
	if err != nil {
		return err
	}
	for _, address := range token.Addresses {
		if !pool.HasAddress(ipOf(address)) {
			return Refuse(Denied, "pool-address-outside", token.Pool, address, pool.Networks)
		}
	}
	if pool.By == "" {
		if !slices.Contains(pool.Keys, signer) || !token.SignIn.IsZero() {
			return Refuse(Denied, "pool-key-unlisted", token.Pool, signer.Fingerprint())
		}
		return nil
	}
	name, err := InstanceName(doc, token, signer)
	if err == nil && name != token.Name {
		return Refuse(Denied, "pool-other-instance", token.Name, name)
	}
	return err
}

// PoolWith returns a pool if the policy has it, and a name is in its pattern.
func PoolWith(doc *policy.Document, name statement.PoolName, host statement.HostName) (policy.Pool, error) {
	switch pool, listed := doc.Pools[name]; {
	case !listed:
		return policy.Pool{}, Refuse(Missing, "pool-missing", name)
	case !pool.Names.Matches(string(host)):
		return policy.Pool{}, Refuse(Denied, "pool-name-outside", name, host, pool.Names)
	default:
		return pool, nil
	}
}

// InstanceName returns the name that the provider's token in a host token gives the machine. It refuses a token that is
// not of the pool's machine, or does not commit to signer. It does not verify the provider's signature.
func InstanceName(doc *policy.Document, token statement.HostToken, signer statement.Key) (statement.HostName, error) {
	pool := doc.Pools[token.Pool]
	if token.SignIn.IsZero() || token.Person != pool.By {
		return "", Refuse(Denied, "pool-other-machine", token.Pool, pool.By)
	}
	if _, err := ReadSignIn(doc, token.Head, signer); err != nil {
		return "", err
	}
	_, parsed, err := parseToken(doc, token.SignIn)
	if err != nil {
		return "", err
	}
	instance := parsed.Text(pool.Instance)
	name, fits := pool.Names.With(instance)
	if !fits {
		return "", Refuse(Denied, "pool-instance-unfit", token.Pool, pool.Instance, short(instance))
	}
	return name, nil
}

// ipOf returns the IP address of "address" or "[address]:port"; the zero address for a name.
func ipOf(address string) netip.Addr {
	if inner, bracketed := strings.CutPrefix(address, "["); bracketed {
		address, _, _ = strings.Cut(inner, "]")
	}
	ip, _ := netip.ParseAddr(address)
	return ip
}

// CheckOutsidePools refuses an operator's token that has a name of a pool, also as an address: a machine of the pool
// could take that name and pose as this host.
func CheckOutsidePools(doc *policy.Document, token statement.HostToken) error {
	for _, name := range append([]string{string(token.Name)}, token.Addresses...) {
		host, _, _ := strings.Cut(strings.TrimPrefix(name, "["), ":")
		if pool, taken := doc.PoolOf(strings.TrimRight(host, ".]")); taken {
			return Refuse(Denied, "name-of-pool", name, pool)
		}
	}
	return nil
}
