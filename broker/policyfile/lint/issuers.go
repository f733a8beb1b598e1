package lint

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Host names of the identity providers that have specific checks.
const (
	github = "token.actions.githubusercontent.com"
	google = "accounts.google.com"
)

// rotating lists the identity providers that rotate their signing keys automatically.
var rotating = []string{github, google, "login.microsoftonline.com", "okta.com", "gitlab.com"}

// changeableClaims lists the claims that do not identify a user permanently. OpenID Connect allows a provider to change
// their values, or to reassign a value to another user.
var changeableClaims = strings.Fields("preferred_username email upn unique_name name nickname given_name family_name")

// idClaims lists the claims of CI tokens that hold a name, such as a repository's, which someone else could register
// later. Each maps to the claims that hold a permanent ID and are safe to match on.
var idClaims = map[string][]string{
	"repository":       {"repository_id"},
	"repository_owner": {"repository_owner_id", "repository_id"},
	"actor":            {"actor_id"},
	"project_path":     {"project_id"},
	"namespace_path":   {"namespace_id", "project_id"},
}

// branchClaims are the GitHub claims that can restrict a workload identity to certain branches.
var branchClaims = strings.Fields("ref ref_protected environment workflow_ref job_workflow_ref sha sub")

// issuers warns of identity providers and workload identities that are unused, admit more than they appear to, or will
// stop working.
func (l *linter) issuers() {
	used := map[statement.IssuerName]bool{}
	names := slices.Clone(l.doc.AuditorGroups)
	for name, role := range l.doc.Roles {
		names = append(names, role.Names()...)
		for issuer := range l.doc.Exposure(name) {
			used[issuer] = true
		}
	}
	for _, pool := range l.doc.Pools {
		names = append(names, policy.Name(pool.By))
	}
	for _, name := range names {
		used[l.doc.IssuerOf(name)] = true
	}
	for _, m := range l.doc.Machines {
		used[m.Issuer] = true
	}

	l.machines(names)
	l.reviewersSubjects()
	for _, name := range lists.SortedKeys(l.doc.Issuers) {
		path := []string{"issuers", string(name)}
		if !used[name] {
			l.warn(path, "is not used: list one of its groups in a role, or remove it")
		}
		l.issuer(path, l.doc.Issuers[name])
	}
}

func (l *linter) issuer(path []string, i policy.Issuer) {
	if len(i.Keys) > 0 && slices.ContainsFunc(rotating, func(domain string) bool { return isAt(i, domain) }) {
		l.warn(below(path, "keys"), "lists fixed keys, but this identity provider rotates its keys, and SSO logins "+
			"will then fail: use the URL of its keys instead")
	}
	if i.SinceIssued {
		l.warn(below(path, "since"), "is iat, so a user who has left gets new tokens while their browser stays "+
			"logged in, and no login is known to be recent: configure the identity provider to send auth_time")
	}
	if slices.Contains(changeableClaims, i.Subject) {
		l.warn(below(path, "subject"), "is %s, which can be reassigned to someone else, who would then be treated as "+
			"the same user: use a permanent ID such as sub or oid", i.Subject)
	}
	if slices.Contains(changeableClaims, i.Account) {
		l.warn(below(path, "account"), "is %s, so users who can edit it at the identity provider can choose their "+
			"account on hosts: use a claim that only administrators can set", i.Account)
	}
	if i.Client != "" && isAt(i, google) && i.Claims["hd"] == "" {
		l.warn(below(path, "claims"), "does not include hd, so accounts outside your organisation can log in: add "+
			"claims: {hd: YOUR-DOMAIN}")
	}
	l.claimValues(below(path, "claims"), i.Claims)
}

// isAt reports whether an issuer's address is in a DNS domain.
func isAt(i policy.Issuer, domain string) bool {
	u, err := url.Parse(i.URL)
	return err == nil && strings.HasSuffix("."+u.Hostname(), "."+domain)
}

// claimValues warns of values that no token is likely to have.
func (l *linter) claimValues(path []string, claims map[string]string) {
	for _, claim := range lists.SortedKeys(claims) {
		switch value := claims[claim]; {
		case strings.Contains(value, "*"):
			l.warn(below(path, claim), "contains *, which is not a wildcard here: a token must have exactly this value")
		case slices.Contains([]string{"True", "TRUE", "False", "FALSE"}, value):
			l.warn(below(path, claim), "is compared case-sensitively: write %s", strings.ToLower(value))
		}
	}
}

// machines warns of workload identities that are unused, have identical claims, or have claims that match too much.
func (l *linter) machines(used []policy.Name) {
	firstWith := map[string]statement.Person{}
	for _, name := range lists.SortedKeys(l.doc.Machines) {
		m := l.doc.Machines[name]
		path := []string{"machines", string(name)}
		if !slices.Contains(used, policy.Name(name)) {
			l.warn(path, "is not used: list it in a role or a pool, or remove it")
		}
		token := fmt.Sprintf("%s %q", m.Issuer, m.Claims) // fmt prints maps in sorted order, so equal claims give equal text
		if other, same := firstWith[token]; same {
			l.warn(below(path, "claims"), "are the same as those of %s, so a job can act as either: add a claim that "+
				"tells them apart", other)
		} else {
			firstWith[token] = name
		}
		l.claimValues(below(path, "claims"), m.Claims)
		l.claimsOfJobs(below(path, "claims"), m)
	}
}

// claimsOfJobs warns if a workload identity's claims are so loose that a CI job from another branch or repository could
// match them.
func (l *linter) claimsOfJobs(path []string, m policy.Machine) {
	hasAny := func(claims ...string) bool {
		return slices.ContainsFunc(claims, func(claim string) bool { return m.Claims[claim] != "" })
	}
	atGitHub := isAt(l.doc.Issuers[m.Issuer], github)
	if atGitHub && !hasAny(branchClaims...) {
		l.warn(path, "do not restrict the branch, so anyone who can push any branch can act as this workload "+
			"identity: add ref or environment")
	}

	for _, claim := range lists.SortedKeys(m.Claims) {
		if ids := idClaims[claim]; ids != nil && !hasAny(ids...) {
			l.warn(below(path, claim), "is a name that someone else can register once it is free: add %s", ids[0])
			return
		}
	}
	if atGitHub && !hasAny("repository_id") {
		l.warn(path, "do not include repository_id, so a job in another repository could match them: add it")
	}
}
