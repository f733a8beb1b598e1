package policy

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// BreakglassAccount is the account that custodians log in to on every enforcing host. It belongs to no user, and no
// role gives it.
const BreakglassAccount statement.Account = "breakglass"

// ConsoleMode says whether root's password works on the console of an enforcing host.
type ConsoleMode string

// The console modes. By default root's password works on the console, because that is the last resort and such a login
// raises an alert.
const (
	ConsoleOpens   ConsoleMode = ""
	ConsoleRefuses ConsoleMode = "refuse"
)

// CustodianName names the holder of a break-glass key: ^[a-z_][a-z0-9._-]{0,30}$, the same as for user names. A
// custodian with the name of somebody in People is that user. Other custodians, such as a safe, are not in People.
type CustodianName string

// ParseCustodianName reads the name of a custodian.
func ParseCustodianName(s string) (CustodianName, error) {
	if _, err := statement.ParsePerson(s); err != nil {
		return "", fmt.Errorf("invalid custodian name %.40q: must be a lower-case letter or _, followed by at most "+
			"30 of a-z 0-9 _ - and single inner dots", s)
	}
	return CustodianName(s), nil
}

// UnmarshalText accepts only the names that ParseCustodianName accepts.
func (n *CustodianName) UnmarshalText(b []byte) error {
	parsed, err := ParseCustodianName(string(b))
	if err == nil {
		*n = parsed
	}
	return err
}

// Breakglass is emergency access that works without any pim-ssh process. On every enforcing host, sshd itself accepts a
// login to the breakglass account if enough different custodians (Needed) present their keys. It requires format
// version 4.
type Breakglass struct {
	Needed     int                             `json:"needed"`
	Custodians map[CustodianName]statement.Key `json:"custodians"` // one key each, never also a user's key
	Longest    statement.Seconds               `json:"longest"`    // maximum length of a session
	// Delay is how long a revision waits if custodians signed it instead of stewards.
	Delay statement.Seconds `json:"delay"`
}

// oneKeyVersion is the first format version that allows break-glass with a single key.
const oneKeyVersion = 6

// IsOneKey reports whether there is only one custodian, whose key alone allows a break-glass login. New deployments
// start that way. A policy with two or more custodians must require at least two keys.
func (b *Breakglass) IsOneKey() bool { return b != nil && b.Needed == 1 && len(b.Custodians) == 1 }

// Custodians returns the custodians' keys by name; none if the policy has no break-glass.
func (d *Document) Custodians() map[CustodianName]statement.Key {
	if d.Breakglass == nil {
		return nil
	}
	return d.Breakglass.Custodians
}

// The defaults for Breakglass.Longest and Breakglass.Delay, which apply if policy.yaml omits those settings.
const (
	BreakglassLongest statement.Seconds = 4 * 60 * 60
	BreakglassDelay   statement.Seconds = 60 * 60
)

// MaxCustodians limits the number of custodians. It is below the 20 keys that sshd lets one client try (MaxAuthTries on
// an enforcing host).
const MaxCustodians = 16

// Custodian returns the custodian who holds the key.
func (b *Breakglass) Custodian(key statement.Key) (CustodianName, bool) {
	if b == nil {
		return "", false
	}
	for name, own := range b.Custodians {
		if own == key {
			return name, true
		}
	}
	return "", false
}

// checkConsole refuses unknown console modes.
func (c *checker) checkConsole() {
	if c.doc.Console != ConsoleOpens && c.doc.Console != ConsoleRefuses {
		c.report(at("console"), "must be refuse, or left out")
	}
	if c.doc.Console != ConsoleOpens {
		c.checkVersion(at("console"), 4)
	}
}

// checkBreakglass validates the breakglass section. If there are several custodians, a login must need at least two of
// them. It must also be possible to collect enough signatures to change the section later. Call it after checkBrokers,
// which creates c.keyPurposes.
func (c *checker) checkBreakglass() {
	b := c.doc.Breakglass
	path := at("breakglass")
	if b == nil {
		return
	}

	c.checkVersion(path, 4)
	if b.IsOneKey() {
		// A single custodian requires a newer format version. Record that directly, because checkVersion would also
		// report an error. A document in an older format must get only the error that it has always got, "must be at
		// least 2", which is reported below.
		c.minVersion = max(c.minVersion, oneKeyVersion)
	}

	isRecoveryKey := b.IsOneKey() && c.doc.V >= oneKeyVersion
	number := len(b.Custodians)
	switch {
	case number > MaxCustodians:
		c.report(below(path, "custodians"), "has %d custodians, but the limit is %d, because sshd limits how many "+
			"keys one login may try", number, MaxCustodians)
	case b.Needed < 2 && !isRecoveryKey:
		c.report(below(path, "needed"), "is %d, but must be at least 2: otherwise one stolen key would open every host", b.Needed)
	case b.Needed > number:
		c.report(below(path, "needed"), "is %d, but custodians lists only %d, so nobody could log in", b.Needed, number)
	}
	if signatures := c.doc.Stewards.Threshold + b.Needed; signatures > statement.MaxSignatures {
		c.report(below(path, "needed"), "together with stewards.threshold, this requires %d signatures, but a "+
			"revision can carry at most %d", signatures,
			statement.MaxSignatures)
	}

	for _, name := range slices.Sorted(maps.Keys(b.Custodians)) {
		c.checkCustodian(below(path, "custodians", string(name)), name, b.Custodians[name])
	}
	c.checkDuration(below(path, "longest"), b.Longest)
	c.checkDuration(below(path, "delay"), b.Delay)
}

// checkCustodian refuses a key that is used for anything but break-glass.
func (c *checker) checkCustodian(path []string, name CustodianName, key statement.Key) {
	if _, err := ParseCustodianName(string(name)); err != nil {
		c.report(path, "%v", err)
	}
	c.checkDottedName(path, statement.Person(name))
	if !c.checkKey(path, key, statement.ForOpenSSH, "pim-ssh breakglass keygen NAME --key-type ed25519") {
		return
	}

	if owner, held := c.doc.KeyOwner(key); held {
		c.report(path, "is a key of %s, but a custodian's key must be used for break-glass only: create one with "+
			"pim-ssh breakglass keygen %s",
			owner, name)
	}
	if other, taken := c.keyPurposes[key]; taken {
		c.report(path, "is already the %s: use a separate key for each purpose", other)
	}
	c.keyPurposes[key] = "key of custodian " + string(name)
}
