package model

// Owner identifies the human for whom a host has created a Unix account. That is either a user in the policy (Person
// and Since), or an SSO identity (Issuer and Subject).
type Owner struct {
	Person string
	// The revision that last added Person to the policy. A name that was removed and added again may belong to someone
	// else.
	Since           uint64
	Issuer, Subject string // Issuer is the provider's URL
}

// Owners returns every identity that a grant's holder has: their user in the policy, and their SSO identities. The
// holder may log in to a Unix account that a host has created for any of those identities.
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
