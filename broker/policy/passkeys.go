package policy

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"pim-ssh/broker/statement"
)

// Page is the web origin of the mobile approval server, where users sign with passkeys. It is spelled exactly as
// browsers spell it, for example https://approve.corp.example.
type Page string

// approvalServerForm matches the origin of a mobile approval server. The last DNS label must begin with a letter, because
// browsers do not create passkeys for an IP address.
var approvalServerForm = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^https://((?:[a-z0-9-]{1,63}\.){0,9}[a-z][a-z0-9-]{0,62})(?::([1-9][0-9]{0,4}))?$`)
})

// ParseApprovalServer parses the origin of a mobile approval server.
func ParseApprovalServer(s string) (Page, error) {
	parts := approvalServerForm().FindStringSubmatch(s)
	if parts != nil {
		if port, _ := strconv.Atoi(parts[2]); port != 443 && port < 1<<16 {
			return Page(s), nil
		}
	}
	return "", fmt.Errorf("invalid page %.80q: must be https:// and a lower-case host name, with a port unless it is "+
		"443, and with no IP address, path or trailing /", s)
}

// Host returns the host name of the mobile approval server, or "" if none is configured. Passkeys are bound to that
// name, which WebAuthn calls the relying party ID.
func (p Page) Host() string {
	if parts := approvalServerForm().FindStringSubmatch(string(p)); parts != nil {
		return parts[1]
	}
	return ""
}

// MaxPasskeys is how many passkeys one user may have.
const MaxPasskeys = 8

// ListsPasskey reports whether the policy lists the passkey for the user.
func (d *Document) ListsPasskey(person statement.Person, key statement.Key) bool {
	return slices.Contains(d.People[person].Passkeys, key)
}

// SignsOnPage reports whether a signature was made with one of the user's passkeys on the mobile approval server's
// website. The signature's web origin must equal d.Page exactly.
func (d *Document) SignsOnPage(person statement.Person, s statement.Signer) bool {
	return d.ListsPasskey(person, s.Key) && Page(s.Origin) == d.Page
}

// HoldsKeyOrPasskey reports whether an SSH key or passkey belongs to the user. That is not enough to accept a passkey's
// signature, which must also have been made on the right website (see SignsOnPage).
func (d *Document) HoldsKeyOrPasskey(person statement.Person, key statement.Key) bool {
	return d.HoldsKey(person, key) || d.ListsPasskey(person, key)
}

// KeyOrPasskeyOwner returns the user who owns an SSH key or a passkey. KeyOwner finds only SSH keys.
func (d *Document) KeyOrPasskeyOwner(key statement.Key) (statement.Person, bool) {
	if !key.IsPasskey() {
		return d.KeyOwner(key)
	}
	for person, entry := range d.People {
		if slices.Contains(entry.Passkeys, key) {
			return person, true
		}
	}
	return "", false
}

func (c *checker) checkPage() {
	if c.doc.Page == "" {
		return
	}
	c.checkVersion(at("page"), 5)
	if _, err := ParseApprovalServer(string(c.doc.Page)); err != nil {
		c.report(at("page"), "%v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(c.doc.Brokers)) {
		address := strings.ToLower(c.doc.Brokers[name].Address)
		if strings.HasPrefix(address, c.doc.Page.Host()+":") {
			c.report(at("page"), "is on the same host as broker %s, which could then choose what passkeys sign: run "+
				"the mobile approval server on a separate machine", name)
		}
	}
}

func (c *checker) checkPasskeys(path []string, keys []statement.Key, person string, owners map[statement.Key]string) {
	path = below(path, "passkeys")
	c.checkSet(path, keys)
	if len(keys) > MaxPasskeys {
		c.report(path, "has %d keys, but the limit is %d", len(keys), MaxPasskeys)
	}

	for _, key := range keys {
		_, err := statement.ParsePasskey(string(key))
		other, taken := owners[key]
		switch {
		case err != nil:
			c.report(path, "%v", err)
		case c.doc.Page == "":
			c.report(path, "passkeys require a mobile approval server: set its URL under page")
		case key.RelyingParty() != c.doc.Page.Host():
			c.report(path, "%s was created for %s, not for %s: enrol a new passkey", key.Fingerprint(), key.RelyingParty(), c.doc.Page.Host())
		case taken && other != person:
			c.report(path, "%s is already a passkey of %s: two users cannot share a key", key.Fingerprint(), other)
		}
		owners[key] = person
	}
}

func (c *checker) checkRolePasskeys(path []string, role Role) {
	slots := Slots(role.Quorum())
	switch {
	case role.Passkeys == 0:
	case role.Passkeys < 0 || role.Passkeys > slots:
		c.report(path, "must be between 0 and the number of approvals that the role requires, which is %d", slots)
	case c.doc.Page == "":
		c.report(path, "passkeys require a mobile approval server: set its URL under page")
	case len(role.Networks) > 0:
		c.report(path, "cannot be combined with networks, because brokers see the address of the mobile approval "+
			"server, not of the phone")
	case role.SignIn != "" || role.Factors.Approve == SignInFactor:
		c.report(path, "cannot be combined with SSO for approvers, because the mobile approval server could choose "+
			"the SSO session's key")
	}
}
