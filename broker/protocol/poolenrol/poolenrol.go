// Package poolenrol decides whether a machine may enrol in a pool of autoscaled hosts, and under which name.
//
// The machine's enrolment token must come from one of the pool's provisioning keys, or carry the pool's cloud identity.
// It must also match the pool's networks and name pattern.
//
// This package is security-critical, and does no I/O. The code that runs on the enrolling machine is in pam/pool.
package poolenrol

import (
	"net/netip"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// CheckToken checks that the current policy lets a machine join a pool with this enrolment token. It returns the
// deadline for enrolling with the token.
func CheckToken(c policy.Chain, token statement.HostToken, o statement.Opened) (until statement.Time, err error) {
	if err := CheckMember(c.Current(), token, o.Signers[0].Key); err != nil {
		return 0, err
	}
	until = min(token.Expires, token.NotAfter)
	if token.SignIn.IsZero() {
		return until, nil
	}
	signIn, err := broker.Identify(c, o)
	if err != nil {
		return 0, err
	}
	return min(until, signIn.Until-1), nil
}

// CheckMember checks that a policy still admits a host whose token was verified earlier. Unlike CheckToken, it does not
// verify the cloud provider's signature. signer is the key that signed the host token.
func CheckMember(doc *policy.Document, token statement.HostToken, signer statement.Key) error {
	pool, err := Find(doc, token.Pool, token.Name)
	if err != nil {
		return err
	}

	for _, address := range token.Addresses {
		if !pool.HasAddress(IPOf(address)) {
			return refusal.Refuse(refusal.Denied, "pool-address-outside", token.Pool, address, pool.Networks)
		}
	}

	if pool.By == "" { // the pool has provisioning keys instead of a workload identity
		if !slices.Contains(pool.Keys, signer) || !token.SignIn.IsZero() {
			return refusal.Refuse(refusal.Denied, "pool-key-unlisted", token.Pool, signer.Fingerprint())
		}
		return nil
	}

	name, err := InstanceName(doc, token, signer)
	if err == nil && name != token.Name {
		return refusal.Refuse(refusal.Denied, "pool-other-instance", token.Name, name)
	}
	return err
}

// Find returns the named pool. It refuses a host name that does not match the pool's pattern.
func Find(doc *policy.Document, name statement.PoolName, host statement.HostName) (policy.Pool, error) {
	pool, listed := doc.Pools[name]
	switch {
	case !listed:
		return policy.Pool{}, refusal.Refuse(refusal.Missing, "pool-missing", name)
	case !pool.Names.Matches(string(host)):
		return policy.Pool{}, refusal.Refuse(refusal.Denied, "pool-name-outside", name, host, pool.Names)
	default:
		return pool, nil
	}
}

// InstanceName returns the host name for a cloud instance that enrols in a pool. The name comes from the cloud
// provider's identity token, which is embedded in the enrolment token.
//
// InstanceName checks that the identity token is for the pool's workload identity, and is bound to the signer's key. It
// does not verify the cloud provider's signature.
func InstanceName(doc *policy.Document, token statement.HostToken, signer statement.Key) (statement.HostName, error) {
	pool := doc.Pools[token.Pool]
	if token.SignIn.IsZero() || token.Person != pool.By {
		return "", refusal.Refuse(refusal.Denied, "pool-other-machine", token.Pool, pool.By)
	}
	if _, err := claims.ReadSignIn(doc, token.Head, signer); err != nil {
		return "", err
	}
	_, parsed, err := claims.ParseToken(doc, token.SignIn)
	if err != nil {
		return "", err
	}

	instance := parsed.Text(pool.Instance)
	name, fits := pool.Names.With(instance)
	if !fits {
		return "", refusal.Refuse(refusal.Denied, "pool-instance-unfit", token.Pool, pool.Instance, claims.Shorten(instance))
	}
	return name, nil
}

// IPOf parses "address" or "[address]:port" and returns the IP address. For a host name it returns the zero address.
func IPOf(address string) netip.Addr {
	if inner, bracketed := strings.CutPrefix(address, "["); bracketed {
		address, _, _ = strings.Cut(inner, "]")
	}
	ip, _ := netip.ParseAddr(address)
	return ip
}

// CheckOutside checks the enrolment token of a host that an operator adds outside any pool. Neither the host's name nor
// its addresses may match a pool's name pattern. Otherwise a machine in that pool could enrol under the same name and
// impersonate the host.
func CheckOutside(doc *policy.Document, token statement.HostToken) error {
	for _, name := range append([]string{string(token.Name)}, token.Addresses...) {
		if pool, taken := doc.PoolOfAddress(name); taken {
			return refusal.Refuse(refusal.Denied, "name-of-pool", name, pool)
		}
	}
	return nil
}
