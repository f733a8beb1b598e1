package policy

import (
	"crypto/x509"
	"maps"
	"net/url"
	"reflect"
	"slices"

	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// Limits of identity providers and workload identities.
const (
	MaxIssuers = 16
	MaxClaim   = 256 // maximum bytes in an SSO subject, a group name, or a claim's name or value
	maxClaims  = 32
	maxCA      = 32 << 10 // bytes
)

func (c *checker) checkIssuers() {
	if len(c.doc.Issuers)+len(c.doc.Machines)+len(c.doc.AuditorGroups) > 0 {
		c.checkVersion(at("issuers"), 5)
	}
	if len(c.doc.Issuers) > MaxIssuers {
		c.report(at("issuers"), "has %d identity providers, but the limit is %d", len(c.doc.Issuers), MaxIssuers)
	}

	urls := map[string]statement.IssuerName{}
	for _, name := range slices.Sorted(maps.Keys(c.doc.Issuers)) {
		issuer := c.doc.Issuers[name]
		path := at("issuers", string(name))
		if _, err := statement.ParseIssuerName(string(name)); err != nil {
			c.report(path, "%v", err)
		}
		c.checkHTTPS(below(path, "url"), issuer.URL)
		if other, taken := urls[issuer.URL]; taken {
			c.report(below(path, "url"), "is already the url of %s, so one user could count as two: list each "+
				"identity provider once", other)
		}
		urls[issuer.URL] = name
		c.checkIssuerKeys(path, issuer)
		c.checkIssuerClaims(path, issuer)
	}

	for _, name := range slices.Sorted(maps.Keys(c.doc.Machines)) {
		c.checkMachine(name, c.doc.Machines[name])
	}

	c.checkSet(at("auditors"), c.doc.AuditorGroups)
	for _, group := range c.doc.AuditorGroups {
		c.checkDirectoryGroup(at("auditors", string(group)), group)
	}
}

func (c *checker) checkHTTPS(path []string, address string) {
	u, err := url.Parse(address)
	isHTTPS := err == nil && u.Scheme == "https" && u.Hostname() != ""
	if !isHTTPS || u.User != nil || u.Fragment != "" || statement.CheckText(address, 500) != nil {
		c.report(path, "must be an https URL")
	}
}

func (c *checker) checkIssuerKeys(path []string, issuer Issuer) {
	keys := below(path, "keys")
	distinct := slices.Compact(slices.Clone(issuer.Keys))
	switch {
	case (issuer.KeysURL == "") == (len(issuer.Keys) == 0):
		c.report(keys, "must be the URL of the identity provider's keys (jwks_uri in its openid-configuration), or a "+
			"list of keys")
	case issuer.KeysURL != "":
		c.checkHTTPS(keys, issuer.KeysURL)
	case len(issuer.Keys) > idtoken.MaxKeys:
		c.report(keys, "has %d keys, but the limit is %d", len(issuer.Keys), idtoken.MaxKeys)
	case !slices.IsSortedFunc(issuer.Keys, idtoken.Compare) || len(distinct) < len(issuer.Keys):
		c.report(keys, "is out of order, or lists a key twice")
	}

	for _, key := range issuer.Keys {
		if _, err := key.Parse(); err != nil {
			c.report(keys, "key %.40q: %v", key.ID, err)
		}
	}
	if issuer.CA != "" && (len(issuer.CA) > maxCA || !x509.NewCertPool().AppendCertsFromPEM([]byte(issuer.CA))) {
		c.report(below(path, "ca"), "must be PEM certificates of at most %d bytes in total", maxCA)
	}
}

// checkIssuerClaims checks the settings that map an identity provider's tokens to users.
func (c *checker) checkIssuerClaims(path []string, issuer Issuer) {
	if issuer.Client == "" {
		// A provider without a client ID is only for workload identities, and may set only these four fields. Clear
		// them in our copy, so that any field that is still set is an error.
		issuer.URL = ""
		issuer.KeysURL = ""
		issuer.Keys = nil
		issuer.CA = ""
		if !reflect.ValueOf(issuer).IsZero() {
			c.report(below(path, "client"), "is missing: SSO for users requires a client, and a provider that is "+
				"only for workload identities takes only url, keys and ca")
		}
		return
	}

	c.checkClaimText(below(path, "client"), issuer.Client, true)
	c.checkClaimText(below(path, "client_secret"), issuer.ClientSecret, false)
	c.checkClaimText(below(path, "subject"), issuer.Subject, true)
	c.checkClaimText(below(path, "name"), issuer.Name, true)
	c.checkClaimText(below(path, "account"), issuer.Account, false)
	c.checkClaimText(below(path, "groups"), issuer.Groups, false)
	c.checkClaimText(below(path, "domain"), issuer.Domain, false)
	c.checkClaimTexts(below(path, "scopes"), issuer.Scopes)
	c.checkClaims(below(path, "claims"), issuer.Claims)

	for _, claim := range slices.Sorted(maps.Keys(issuer.SecondFactor)) {
		itemPath := below(path, "second_factor", claim)
		isMFAClaim := claim == "amr" || claim == "acr" || claim == "acrs"
		if !isMFAClaim || len(issuer.SecondFactor[claim]) == 0 {
			c.report(itemPath, "must be amr, acr or acrs, with the values that indicate MFA")
		}
		c.checkClaimTexts(itemPath, issuer.SecondFactor[claim])
	}
	c.checkDuration(below(path, "lasts"), issuer.Lasts)
}

func (c *checker) checkClaimText(path []string, text string, required bool) {
	if err := statement.CheckText(text, MaxClaim); err != nil {
		c.report(path, "%v", err)
	} else if required && text == "" {
		c.report(path, "is empty")
	}
}

func (c *checker) checkClaimTexts(path []string, texts []string) {
	c.checkSet(path, texts)
	for _, text := range texts {
		c.checkClaimText(path, text, true)
	}
}

func (c *checker) checkClaims(path []string, claims map[string]string) {
	if len(claims) > maxClaims {
		c.report(path, "has %d claims, but the limit is %d", len(claims), maxClaims)
	}
	for _, claim := range slices.Sorted(maps.Keys(claims)) {
		c.checkClaimText(below(path, claim), claim, true)
		c.checkClaimText(below(path, claim), claims[claim], true)
	}
}

func (c *checker) checkMachine(name statement.Person, m Machine) {
	path := at("machines", string(name))
	if _, err := statement.ParsePerson(string(name)); err != nil {
		c.report(path, "%v", err)
	}
	c.checkDottedName(path, name)
	_, isPerson := c.doc.People[name]
	_, isGroup := c.doc.Groups[GroupName(name)]
	if isPerson || isGroup {
		c.report(path, "%s is also the name of a user or a group: rename the workload identity", name)
	}

	if _, known := c.doc.Issuers[m.Issuer]; !known {
		c.report(below(path, "issuer"), "%q is not listed under issuers", m.Issuer)
	}
	if len(m.Claims) == 0 {
		c.report(below(path, "claims"), "is empty, so any customer of the identity provider could act as this "+
			"workload identity")
	}
	c.checkClaims(below(path, "claims"), m.Claims)
	c.checkDuration(below(path, "lasts"), m.Lasts)
}

// checkSubjects checks a listed user's SSO subjects.
func (c *checker) checkSubjects(path []string, person statement.Person, entry PersonEntry) {
	for _, issuer := range slices.Sorted(maps.Keys(entry.Subjects)) {
		itemPath := below(path, "subjects", string(issuer))
		subject := entry.Subjects[issuer]
		c.checkIssuerOfPeople(itemPath, issuer)
		c.checkClaimText(itemPath, subject, false)
		if owner, named := c.doc.SubjectOwner(issuer, subject); named && owner != person {
			c.report(itemPath, "is already the subject of %s: two users cannot share an SSO identity", owner)
		}
	}
}

func (c *checker) checkIssuerOfPeople(path []string, name statement.IssuerName) bool {
	issuer, known := c.doc.Issuers[name]
	if !known {
		c.report(path, "%q is not listed under issuers", name)
	} else if issuer.Client == "" {
		c.report(path, "identity provider %s has no client, so it can only be used for workload identities", name)
	}
	return issuer.Client != ""
}

func (c *checker) checkDirectoryGroup(path []string, group Name) bool {
	before := len(c.problems)
	issuer, inDirectory := group.Issuer()
	if !inDirectory {
		c.report(path, "%q is not an SSO group such as corp:dba", group)
	} else if c.checkIssuerOfPeople(path, issuer) {
		c.checkClaimText(path, string(group[len(issuer)+1:]), true)
		if c.doc.Issuers[issuer].Groups == "" {
			c.report(path, "identity provider %s has no groups claim: set groups for it under issuers", issuer)
		}
	}
	return len(c.problems) == before
}
