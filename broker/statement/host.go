package statement

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxAddresses limits the addresses in a host token.
const maxAddresses = 16

func (t HostToken) check() error {
	return firstError(
		t.Head.check(KindHostToken, byPerson),
		checkParses("name", t.Name, ParseHostName),
		CheckLabels(t.Labels),
		checkSorted("addresses", t.Addresses, 1, maxAddresses, ParseAddress),
		checkKeyOf("key", t.Key, Ed25519),
		checkBetween("expires", t.Expires, t.Created+1, t.Created.Add(MaxLifetime)),
		t.checkPool(),
	)
}

func (e Enrolment) check() error {
	if err := e.Head.check(KindEnrolment, byHost); err != nil {
		return err
	}
	if e.MachineID.IsZero() {
		return errors.New("machine_id is missing")
	}
	return firstError(
		inField("token", e.Token.checkSize()),
		checkIdentity("identity", e.Identity),
		checkSorted("host_keys", e.HostKeys, 1, MaxKeys, ParseKey),
	)
}

// checkToken checks an enrolment against its token. The token must be validly signed, for this host and deployment, and
// not expired. The enrolment must be signed by the token's key, then by the identity.
func (e Enrolment) checkToken(signers []Signer) error {
	b, err := decode(e.Token.Payload)
	if err != nil {
		return fmt.Errorf("token: %w", err)
	}
	token, ok := b.(HostToken)
	if !ok {
		return fmt.Errorf("token: a signed %s message is not an enrolment token", b.Header().Kind)
	}
	if _, err := Open(e.Token); err != nil {
		return fmt.Errorf("token: %w", err)
	}
	switch {
	case token.Deployment != e.Deployment:
		return errors.New("token: it is for another deployment")
	case token.Name != e.Host:
		return fmt.Errorf("token: it is for host %s, not %s", token.Name, e.Host)
	case e.Created > token.Expires && token.Pool == "": // a host that brokers dropped comes back with its old token
		return fmt.Errorf("token: expired at %s: ask an operator for a new one with pim-ssh host token", token.Expires)
	case len(signers) != 2 || signers[0].Key != token.Key:
		return errors.New("the first signature was not made by the token's key")
	case signers[1].Key != e.Identity:
		return errors.New("the second signature was not made by the host's identity key")
	}
	return nil
}

// checkIdentity accepts the keys that a host can prove in TLS.
func checkIdentity(field string, k Key) error { return checkKeyOf(field, k, Ed25519, ECDSA) }

func checkKeyOf(field string, k Key, types ...KeyType) error {
	if err := checkParses(field, k, ParseKey); err != nil {
		return err
	}
	var algorithms []string
	for _, t := range types {
		algorithms = append(algorithms, t.Algorithm())
	}
	if !slices.Contains(algorithms, k.Type()) {
		return fmt.Errorf("%s: the key type is %s, but must be %s", field, k.Type(), strings.Join(algorithms, " or "))
	}
	return nil
}

// CheckLabels checks a host's labels: at most 64, names ^[a-z][a-z0-9._-]{0,62}$, values of 1 to 63 letters, digits and
// . _ -.
func CheckLabels(labels map[string]string) error {
	if len(labels) > MaxLabels {
		return fmt.Errorf("labels: %d given, but at most %d are allowed", len(labels), MaxLabels)
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		value := labels[name]
		if !matches(name, lower, lower+digits+"._-", 63) {
			return fmt.Errorf("label %.80q: expected a lower-case letter followed by at most 62 characters from a-z 0-9 . _ -", name)
		}
		if value == "" || len(value) > 63 || !only(value, labelValue) {
			return fmt.Errorf("label %s: value %.80q: expected 1 to 63 characters from letters, digits and . _ -", name, value)
		}
	}
	return nil
}

const labelValue = lower + "ABCDEFGHIJKLMNOPQRSTUVWXYZ" + digits + "._-"

// ParseAddress accepts addresses that ssh clients can dial: names, IPv4, IPv6 and [host]:port, in lower case.
func ParseAddress(s string) (string, error) {
	if !matches(s, lower+digits+":[", lower+digits+".:-]", 253) {
		return "", fmt.Errorf("%.80q: expected a lower-case host name, an IP address or [host]:port", s)
	}
	return s, nil
}
