package policyfile

import (
	"cmp"
	"errors"
	"strings"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Defaults for identity providers that log users in, and for workload identities.
const (
	defaultSubject      = "sub"
	defaultName         = "preferred_username"
	defaultScope        = "profile" // the scope that provides the defaultName claim
	defaultLasts        = statement.Day
	defaultMachineLasts = statement.Seconds(3600)
)

// NoSubject is the subject of a user who has no account at an identity provider.
const NoSubject = "none"

func (r *reader) issuer(e yamlfile.Pair) policy.Issuer {
	var i policy.Issuer
	r.object(e.Value, "an identity provider", nil,
		r.textField("url", true, &i.URL),
		field{"keys", true, func(n *node) { i.KeysURL, i.Keys = r.issuerKeys(n) }},
		fieldOf("ca", false, &i.CA, r.certificates),
		scalarField("client", false, &i.Client, r.typed),
		scalarField("client_secret", false, &i.ClientSecret, r.typed),
		r.listField("scopes", false, &i.Scopes, parseScope),
		scalarField("subject", false, &i.Subject, r.typed),
		scalarField("name", false, &i.Name, r.typed),
		scalarField("account", false, &i.Account, r.typed),
		fieldOf("groups", false, &i.Groups, r.groupsClaim),
		r.parsedField("domain", false, &i.Domain, parseDomain),
		fieldOf("claims", false, &i.Claims, r.claims),
		fieldOf("second_factor", false, &i.SecondFactor, r.factorClaims),
		fieldOf("since", false, &i.SinceIssued, r.since),
		scalarField("lasts", false, &i.Lasts, r.duration),
	)
	if i.Client == "" {
		return i
	}

	i.Subject = cmp.Or(i.Subject, defaultSubject)
	i.Name = cmp.Or(i.Name, defaultName)
	i.Lasts = cmp.Or(i.Lasts, defaultLasts)
	if i.Scopes == nil {
		i.Scopes = []string{defaultScope}
	}
	return i
}

// typed returns a scalar exactly as it was written, so that values such as 007, 1.10 and true stay strings.
func (r *reader) typed(n *node, what string) string {
	if !n.Is(yamlfile.Text, yamlfile.Number, yamlfile.Bool) {
		r.Report(n, "%s must be a single value, not %s", what, n.Kind)
		return ""
	}
	written := n.Text
	if written == "" {
		r.Report(n, "%s is empty", what)
	}
	return written
}

func parseScope(written string) (string, error) {
	if strings.Contains(written, " ") {
		return "", errors.New("a scope cannot contain a space: separate scopes with commas")
	}
	return written, nil
}

func parseDomain(written string) (string, error) {
	if written == "" || strings.ContainsAny(written, "@/ ") {
		return "", errors.New("domain must be the part of user names after the @, such as corp.example")
	}
	return written, nil
}

func (r *reader) groupsClaim(n *node) string {
	if n.Is(yamlfile.List) {
		r.Report(n, "groups must be the name of the claim that lists a user's groups; the groups themselves "+
			"go into roles, such as corp:dba")
		return ""
	}
	return r.typed(n, "groups")
}

func (r *reader) claims(n *node) map[string]string {
	claims := map[string]string{}
	r.eachKey(n, "claims", func(e yamlfile.Pair) {
		if e.Value.Is(yamlfile.Mapping) {
			r.ReportAt(e.At, "claim %q must be a single value: refer to a nested claim by its path, such as a.b", yamlfile.Shorten(e.Key))
			return
		}
		claims[e.Key] = r.typed(e.Value, "claim "+yamlfile.Shorten(e.Key))
	})
	return claims
}

// factorClaims reads the claims that indicate MFA, such as {amr: [mfa, hwk]}. A single value may be written without a
// list.
func (r *reader) factorClaims(n *node) map[string][]string {
	if !n.Is(yamlfile.Mapping) {
		r.Report(n, "second_factor of an identity provider must be claims with their values, such as {amr: "+
			"[mfa]}, not %s", n.Kind)
		return nil
	}
	claims := map[string][]string{}
	r.eachKey(n, "second_factor", func(e yamlfile.Pair) {
		value := func(n *node) string { return r.typed(n, "a value of "+yamlfile.Shorten(e.Key)) }
		if e.Value.Is(yamlfile.List) {
			claims[e.Key] = r.items(e.Value, yamlfile.Shorten(e.Key), "values", value)
		} else {
			claims[e.Key] = []string{value(e.Value)}
		}
	})
	return claims
}

// since reads the "since" key, and reports whether the login time comes from the iat claim instead of auth_time.
func (r *reader) since(n *node) bool {
	return r.oneOf(n, "since", "auth_time", "iat") == "iat"
}

func (r *reader) machines(n *node) map[statement.Person]policy.Machine {
	machines := map[statement.Person]policy.Machine{}
	r.eachKey(n, "machines", func(e yamlfile.Pair) {
		name, err := statement.ParsePerson(e.Key)
		if err != nil {
			r.ReportAt(e.At, "workload identities follow the rules for user names: %v", err)
			return
		}
		m := policy.Machine{Lasts: defaultMachineLasts}
		r.object(e.Value, "a workload identity", nil,
			r.parsedField("issuer", true, &m.Issuer, statement.ParseIssuerName),
			fieldOf("claims", true, &m.Claims, r.claims),
			scalarField("lasts", false, &m.Lasts, r.duration),
		)
		machines[name] = m
	})
	return machines
}

// subject reads a user's subject at one identity provider. NoSubject becomes "".
func (r *reader) subject(e yamlfile.Pair) string {
	subject := r.typed(e.Value, "the subject at "+e.Key)
	return when(subject != NoSubject, subject)
}

// auditors reads the list of auditors and splits it into users and directory groups.
func (r *reader) auditors(n *node) (people []statement.Person, groups []policy.Name) {
	names := r.textList(n, "auditors", func(written string) (policy.Name, error) {
		if _, inDirectory := policy.Name(written).Issuer(); inDirectory {
			return policy.Name(written), nil
		}
		person, err := statement.ParsePerson(written)
		return policy.Name(person), err
	})

	for _, name := range names {
		if _, inDirectory := name.Issuer(); inDirectory {
			groups = append(groups, name)
		} else {
			people = append(people, statement.Person(name))
		}
	}
	return people, groups
}
