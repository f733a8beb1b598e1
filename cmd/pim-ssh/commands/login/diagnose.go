package login

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/sso"
)

// report is what login --check finds, and what it prints with -o json.
type report struct {
	Issuer     statement.IssuerName `json:"issuer"`
	Keys       int                  `json:"keys"`
	TokenBytes int                  `json:"token_bytes,omitzero"`
	Claims     []string             `json:"claims,omitempty"` // the names of the token's claims
	Subject    string               `json:"subject,omitzero"`
	SignIn     *policy.SignIn       `json:"sign_in,omitzero"` // nil if there is no token, or hosts would refuse it
	Problems   []remark             `json:"problems"`
	Warnings   []remark             `json:"warnings"`
}

// remark is a problem or a warning, with its fix.
type remark struct {
	// What the remark concerns: an issuer setting in the policy, a token claim, "provider", "token" or "clock".
	About string `json:"about"`
	Text  string `json:"text"`
	Fix   string `json:"cure"`
}

func (r *report) problem(about, cure, format string, args ...any) {
	r.Problems = append(r.Problems, remark{about, fmt.Sprintf(format, args...), cure})
}

func (r *report) warning(about, cure, format string, args ...any) {
	r.Warnings = append(r.Warnings, remark{about, fmt.Sprintf(format, args...), cure})
}

// checkDiscovery checks that the provider offers what a login needs.
func (r *report) checkDiscovery(p *sso.Provider) {
	if offered := p.Discovery.Algorithms; len(offered) > 0 && !slices.Contains(offered, "RS256") && !slices.Contains(offered, "ES256") {
		r.problem("provider", algorithmFix, "the identity provider only signs with %s", sso.Excerpt(cli.List(offered)))
	}
	if offered := p.Discovery.ChallengeMethods; p.Client != "" && len(offered) > 0 && !slices.Contains(offered, "S256") {
		r.problem("provider", "enable PKCE with S256 at the identity provider", "the identity provider only supports PKCE with %s", sso.Excerpt(cli.List(offered)))
	}
}

const algorithmFix = "configure the identity provider to sign this client's ID tokens with RS256 or ES256"

// trial holds the data of the test login that login --check performs.
type trial struct {
	doc          *policy.Document
	head         statement.Head // head.SignIn holds the ID token, and head.Created is when it arrived
	key          statement.Key
	providerKeys []idtoken.Key
	took         statement.Seconds
	user         statement.Person // who has joined on this computer, if anyone
}

// checkToken reports everything that is wrong with a token. It finishes with the check that hosts use, so that a token
// cannot pass here and fail on a host.
func (r *report) checkToken(t trial) {
	entry := t.doc.Issuers[r.Issuer]
	before := len(r.Problems)
	r.TokenBytes = len(t.head.SignIn.Token)
	token, err := idtoken.Parse(t.head.SignIn.Token)
	switch {
	case r.TokenBytes > statement.MaxToken:
		r.problem("token", groupsFix, "the token is %d bytes; the limit is %d", r.TokenBytes, statement.MaxToken)
		return
	case err != nil:
		r.problem("token", algorithmFix+", without encrypting them", "cannot parse the token: %v", err)
		return
	case r.TokenBytes > statement.MaxToken/2:
		r.warning("token", groupsFix, "the token is %d bytes and the limit is %d: a user with more groups might not "+
			"be able to log in",
			r.TokenBytes, statement.MaxToken)
	}

	r.Claims = lists.SortedKeys(token.Claims)
	r.Subject = token.Text(entry.Subject)
	_, unsigned := token.Verify(t.providerKeys)
	if unsigned != nil && len(t.providerKeys) > 0 {
		r.problem("keys", keysFix, "the token is not signed by any of the keys that the policy "+
			"has for %s", r.Issuer)
	}

	r.checkAddressee(entry, token.Claims, statement.Commitment(t.head.Deployment, t.key, t.head.SignIn.Salt))
	r.checkTimes(entry, token.Claims, t.head.Created, t.took)
	r.checkNamedClaims(entry, token.Claims)
	if r.checkGroups(entry, token.Claims) && !token.Has(entry.Groups) {
		r.problem("groups", "if you are not in any group, ask a group member to run this check; otherwise "+claimFix,
			"the token has no %s claim, so groups could not be checked", entry.Groups)
	}

	signIn, err := claims.ReadSignIn(t.doc, t.head, t.key)
	switch {
	case err != nil && len(r.Problems) == before:
		r.refused("token", err)
	case err == nil && unsigned == nil:
		r.SignIn = signIn
		r.checkLimits(t.doc, token.Claims, t.head.Created)
		r.checkUse(t.doc, token.Claims)
	}
	r.checkListedSubject(t)
}

// checkListedSubject warns if the user who logged in seems to be listed in the policy, but with a different OIDC
// subject.
func (r *report) checkListedSubject(t trial) {
	users := []statement.Person{t.user}
	if r.SignIn != nil {
		users = append(users, t.doc.Namesakes(r.SignIn.Person)...)
	}
	for _, user := range users {
		listed, isListed := t.doc.People[user].Subjects[r.Issuer]
		if !isListed || r.Subject == "" || listed == r.Subject {
			continue
		}

		fix := fmt.Sprintf("have the identity provider's administrator confirm every listed subject; to correct this one: "+
			"pim-ssh user add %s --subject %s", user, text.ShellWord(string(r.Issuer)+"="+r.Subject))
		r.warning("subject", fix, "the policy lists the subject %q for %s, but the token has %q: if this account is "+
			"theirs, they have two identities and may be able to approve their own requests",
			cmp.Or(listed, policyfile.NoSubject), user, sso.Excerpt(r.Subject))
		return
	}
}

const keysFix = "correct keys in the policy; for an Entra ID application with its own signing key, append ?appid=APPLICATION-ID"

const groupsFix = "configure the identity provider to send only the groups or app roles that are assigned to this client"

// checkAddressee checks the token's issuer, its audience, and the nonce that binds it to the SSH key.
func (r *report) checkAddressee(entry policy.Issuer, claims idtoken.Claims, nonce string) {
	if got := claims.Text("iss"); got != entry.URL {
		r.problem("iss", "set url in the policy to the token's issuer", "the token's issuer is %q, but url in the policy is %q", sso.Excerpt(got), entry.URL)
	}

	switch audience := claims.Texts("aud"); {
	case !slices.Contains(audience, entry.Client):
		r.problem("aud", "configure the identity provider to use the client ID as the audience", "the token's audience is %q, but "+
			"client in the policy is %q",
			sso.Excerpt(cli.List(audience)), entry.Client)
	case len(audience) > 1 && !claims.Has("azp"):
		r.problem("aud", "configure the identity provider to send azp, or to send no other audience",
			"the token has several audiences and no azp claim, which is not supported: %q",
			sso.Excerpt(cli.List(audience)))
	}

	const nonceCure = "configure the identity provider to copy the nonce into the ID token unchanged"
	if !claims.Has("nonce") {
		r.problem("nonce", nonceCure, "the identity provider dropped the nonce, so the token is not bound to an SSH key")
	} else if claims.Text("nonce") != nonce {
		r.problem("nonce", nonceCure, "the identity provider changed the nonce, so the token is not bound to an SSH key")
	}
}

// maxBehind is how far in the past the timestamps of a newly issued token may be before that is reported as a problem.
// Some tolerance is needed, because some identity providers backdate their tokens.
const maxBehind statement.Seconds = 10 * 60

func (r *report) checkTimes(entry policy.Issuer, claims idtoken.Claims, now statement.Time, took statement.Seconds) {
	const clockCure = "correct the clock on this machine or at the identity provider"
	issued := claims.Time("iat")
	authenticated := claims.Time("auth_time")
	switch ahead := max(issued, claims.Time("nbf")).Sub(now); {
	case issued == 0:
		r.problem("iat", "configure the identity provider to send the iat claim", "the token has no iat claim")
	case ahead > broker.MaxAhead:
		r.problem("clock", clockCure, "the identity provider's clock is %s ahead of this machine's", cli.RoughDuration(ahead))
	case now.Sub(issued) > maxBehind:
		r.problem("clock", clockCure, "the identity provider's clock is %s behind this machine's", cli.RoughDuration(now.Sub(issued)))
	}

	switch {
	case entry.SinceIssued:
	case authenticated == 0:
		r.problem("auth_time", "enable the claim at the identity provider; if it is not supported, set since: iat in "+
			"the policy", "the token has no auth_time claim that is a positive number of seconds")
	case issued.Sub(authenticated) > took+maxBehind:
		r.problem("auth_time", "configure the identity provider to honour max_age; if it cannot, set since: iat in the policy",
			"the identity provider ignored max_age: it did not authenticate you again, and last did so %s ago",
			cli.RoughDuration(issued.Sub(authenticated)))
	}
}

// checkNamedClaims checks the claims that the policy requires.
func (r *report) checkNamedClaims(entry policy.Issuer, claims idtoken.Claims) {
	if claims.Text(entry.Subject) == "" {
		r.problem("subject", claimFix, "the token has no %s claim", entry.Subject)
	}
	for _, claim := range lists.SortedKeys(entry.Claims) {
		if !claims.Has(claim) {
			r.problem("claims", claimFix, "the token has no %s claim", claim)
		} else if got := claims.Text(claim); got != entry.Claims[claim] {
			r.problem("claims", "log in with a different account, or correct claims in the policy", "the token's %s claim is %q, but "+
				"the policy requires %q",
				claim, sso.Excerpt(got), entry.Claims[claim])
		}
	}
}

const claimFix = "add the claim's scope to scopes in the policy, configure the identity provider to include the " +
	"claim in the ID token, or use a claim that the token has"

// checkUse warns if a valid token would not give the access that the stewards probably expect.
func (r *report) checkUse(doc *policy.Document, claims idtoken.Claims) {
	entry := doc.Issuers[r.Issuer]
	// Warn if the token's claim for the Unix account name gives no usable account. Do so even if this user's roles need
	// no personal account, because other users' roles may.
	isWarned := slices.ContainsFunc(r.Warnings, func(w remark) bool { return w.About == "account" })
	if entry.Account != "" && r.SignIn.Person.FromDirectory() && r.SignIn.Account == "" && !isWarned {
		r.warning("account", accountFix, "the token's %s claim is %q, so you have no account of your own on hosts",
			entry.Account, sso.Excerpt(claims.Text(entry.Account)))
	}

	if len(entry.SecondFactor) > 0 && !r.SignIn.SecondFactor {
		var shown []string
		for _, claim := range lists.SortedKeys(entry.SecondFactor) {
			shown = append(shown, fmt.Sprintf("%s is [%s]", claim, sso.Excerpt(cli.List(claims.Texts(claim)))))
		}
		r.warning("second_factor", "configure the identity provider to require MFA for this client and to send the "+
			"claim, or correct second_factor in the policy",
			"the token does not show MFA: %s", strings.Join(shown, ", "))
	}

	if slices.Contains([]string{"email", "preferred_username", "upn", "name"}, entry.Subject) {
		r.warning("subject", "use a claim that is never reassigned, such as sub or oid",
			"%s can change, and can be reassigned to another user", entry.Subject)
	}

	if named := namedGroups(doc, r.Issuer); len(named) > 0 && len(r.SignIn.Groups) > 0 && len(r.SignIn.Among(named).Groups) == 0 {
		r.warning("groups", "if you should be in one of them, check that the names are spelled the same", "you are not in any of the groups that "+
			"the policy uses: %s",
			sso.Excerpt(cli.List(named)))
	}
}

// namedGroups returns the identity provider's groups that the policy uses in roles or as auditors.
func namedGroups(doc *policy.Document, name statement.IssuerName) []policy.Name {
	names := slices.Clone(doc.AuditorGroups)
	for _, role := range doc.Roles {
		names = append(names, role.Names()...)
	}
	return slices.DeleteFunc(policy.DirectoryGroups(names), func(n policy.Name) bool { return doc.IssuerOf(n) != name })
}
