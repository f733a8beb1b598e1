package model

// Owner names the human for whom a host has created an account: a listed user, or a subject at an identity provider.
type Owner struct {
	Person string
	// The revision that last added Person to the policy. A name that was removed and added again may belong to someone
	// else.
	Since           uint64
	Issuer, Subject string // Issuer is the provider's URL
}

// Owners returns all identities of a grant's holder. The holder may use an account that a host has created for any of
// them.
func (c Chain) Owners(g Grant) map[Owner]bool {
	p := c.Newest()
	by := g.request.by
	user, listed := p.People[g.Person]
	if !listed {
		return map[Owner]bool{{Issuer: p.Issuers[by.issuer].URL, Subject: by.subject}: true}
	}

	since := uint64(1)
	for _, earlier := range c {
		if _, listed := earlier.People[g.Person]; !listed {
			since = earlier.Revision + 1
		}
	}

	owners := map[Owner]bool{{Person: g.Person, Since: since}: true}
	for issuer, subject := range user.Subjects {
		if subject != "" {
			owners[Owner{Issuer: p.Issuers[issuer].URL, Subject: subject}] = true
		}
	}
	return owners
}
