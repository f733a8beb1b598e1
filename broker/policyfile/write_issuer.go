package policyfile

import (
	"cmp"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func (y *yamlText) issuers(doc *policy.Document) {
	for _, name := range startSection(y, "issuers", doc.Issuers) {
		y.line(1, "%s:", scalar(signed, name))
		y.issuer(doc.Issuers[name])
	}
	for _, name := range startSection(y, "machines", doc.Machines) {
		m := doc.Machines[name]
		y.line(1, "%s: {issuer: %s, claims: %s, lasts: %s}", scalar(signed, name), scalar(signed, m.Issuer),
			flowMap(signed, m.Claims), duration(m.Lasts))
	}
}

func (y *yamlText) issuer(i policy.Issuer) {
	text := func(key, value string) {
		if value != "" {
			y.line(2, "%s: %s", key, scalar(signed, value))
		}
	}

	text("url", i.URL)
	text("keys", i.KeysURL)
	if len(i.Keys) > 0 {
		y.line(2, "keys:")
	}
	for _, key := range i.Keys {
		y.line(3, "- %s", signed.webKey(key))
	}
	text("ca", i.CA)
	if i.Client == "" {
		return
	}

	text("client", i.Client)
	text("client_secret", i.ClientSecret)
	y.line(2, "scopes: %s", cmp.Or(flowList(signed, i.Scopes), "[]"))
	text("subject", i.Subject)
	text("name", i.Name)
	text("account", i.Account)
	text("groups", i.Groups)
	text("domain", i.Domain)

	if len(i.Claims) > 0 {
		y.line(2, "claims: %s", flowMap(signed, i.Claims))
	}
	if len(i.SecondFactor) > 0 {
		y.line(2, "second_factor:")
	}
	for _, claim := range lists.SortedKeys(i.SecondFactor) {
		y.line(3, "%s: %s", scalar(signed, claim), flowList(signed, i.SecondFactor[claim]))
	}
	y.line(2, "since: %s", sinceClaim(i))
	y.line(2, "lasts: %s", duration(i.Lasts))
}

// sinceClaim returns the name of the claim that holds the login time.
func sinceClaim(i policy.Issuer) string {
	if i.SinceIssued {
		return "iat"
	}
	return "auth_time"
}

// subjectsText returns the subjects field to append to a user's mapping, or "" if there are none.
func subjectsText(subjects map[statement.IssuerName]string) string {
	written := map[statement.IssuerName]string{}
	for issuer, subject := range subjects {
		written[issuer] = cmp.Or(subject, NoSubject)
	}
	return when(len(written) > 0, ", subjects: "+flowMap(signed, written))
}
