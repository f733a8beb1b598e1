package requestview

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// This file shows approvers how the requester was authenticated.

// knownBy says how we know whose key signed a request: either the policy lists the key, or an identity provider vouches
// for it.
type knownBy string

const (
	byListedKey knownBy = "listed-key"
	byProvider  knownBy = "provider"
)

// RequesterJSON describes the requester in a request's JSON output, if the deployment uses identity providers.
type RequesterJSON struct {
	KnownBy knownBy        `json:"known_by"`
	SignIn  *policy.SignIn `json:"sign_in,omitzero"` // the requester's SSO session, without the groups that this role does not use
	// Claims holds values from the OIDC token of a workload identity, such as a CI job, and is nil for a human. It
	// includes the claims that the policy checks, and those that describe the job, such as its repository (see
	// jobClaims).
	Claims   map[string]string     `json:"claims,omitempty"`
	Exposure []policyfile.Exposure `json:"exposure,omitempty"`
}

// NewRequesterJSON describes how the requester of r was authenticated. It returns nil if the deployment has no identity
// providers.
func NewRequesterJSON(r client.Request) *RequesterJSON {
	if len(r.Under.Issuers) == 0 && r.SignedIn == nil {
		return nil
	}
	out := &RequesterJSON{KnownBy: byListedKey, SignIn: r.SignedIn.Among(r.Under.Roles[r.Role].AskerNames()),
		Claims: workloadClaims(r), Exposure: policyfile.Exposures(r.Under, r.Role, r.Created)}
	if r.SignedIn.ProvidersWord() {
		out.KnownBy = byProvider
	}
	return out
}

// jobClaims lists the OIDC token claims with which GitHub Actions and Forgejo describe a CI job. Each comes with the
// label under which we show it to approvers.
var jobClaims = []struct{ claim, label string }{
	{"repository", "repository"}, {"ref", "ref"}, {"sha", "commit"}, {"workflow_ref", "workflow"},
	{"job_workflow_ref", "job"}, {"environment", "deploys to"}, {"run_id", "run"}, {"run_attempt", "attempt"},
	{"event_name", "event"}, {"actor", "started by"},
}

// workloadClaims returns the claims that describe the job in a workload identity's verified token.
func workloadClaims(r client.Request) map[string]string {
	if r.SignedIn == nil || !r.SignedIn.Machine {
		return nil
	}
	token, err := idtoken.Parse(r.SignIn.Token)
	if err != nil {
		return nil
	}

	names := slices.Collect(maps.Keys(r.Under.Machines[r.Person].Claims))
	for _, known := range jobClaims {
		names = append(names, known.claim)
	}

	claims := map[string]string{}
	for _, name := range names {
		if text := token.Text(name); text != "" {
			claims[name] = text
		}
	}
	return claims
}

// whoText returns the requester's name and personal account.
func whoText(r client.Request) string {
	entry, _ := r.Under.Entry(r.Person)
	switch {
	case r.SignedIn != nil && r.SignedIn.Machine:
		return fmt.Sprintf("%s, a workload identity", r.Person)
	case r.SignedIn != nil && entry.Account == "":
		return fmt.Sprintf("%s, no personal account", r.Person)
	}
	return fmt.Sprintf("%s, account %s", r.Person, entry.Account)
}

// requesterFields returns the card fields that show how the requester was authenticated.
//
// Text from the requester's token is untrusted, because the identity provider or a CI job's author controls it. So it
// is shown only as a quoted value, and never used as a field's label.
func requesterFields(c *cli.Connection, r client.Request) []term.Field {
	asker := NewRequesterJSON(r)
	if asker == nil {
		return nil
	}

	fields := []term.Field{{Label: "known by", Weight: term.Background, Lines: []string{KnownByText(r.SignedIn)}}}
	if s := asker.SignIn; s != nil {
		fields = append(fields, signInFields(s, c.Clock(), c.Time)...)
	}
	for _, known := range jobClaims {
		fields = append(fields, term.Field{Label: known.label, Lines: cli.NonEmpty(asker.Claims[known.claim]), Quoted: true})
	}
	if r.SignedIn != nil && r.SignedIn.Machine {
		fields = append(fields, term.Field{Label: "matches", Weight: term.Background, Lines: claimLines(r.Under.Machines[r.Person])})
	}

	trust := term.Field{Label: "trust", Lines: policyfile.ExposureLines(r.Under, r.Role, r.Created)}
	if r.SignedIn == nil {
		trust.Weight = term.Background
	}
	return append(fields, trust)
}

func claimLines(m policy.Machine) []string {
	var lines []string
	for _, name := range lists.SortedKeys(m.Claims) {
		lines = append(lines, name+": "+m.Claims[name])
	}
	return lines
}

// KnownByText says whether the user's key is listed in the policy, or only vouched for by an identity provider.
func KnownByText(s *policy.SignIn) string {
	if s.ProvidersWord() {
		return fmt.Sprintf("identity provider %s only; the policy does not list this key", s.Issuer)
	}
	return "a key listed in the policy"
}

// SignInFields returns the card fields for an SSO login and its groups.
func SignInFields(s *policy.SignIn, now statement.Time) []term.Field {
	return signInFields(s, now, func(t statement.Time) string { return cli.Time(t, now) })
}

func signInFields(s *policy.SignIn, now statement.Time, format func(statement.Time) string) []term.Field {
	when := fmt.Sprintf("with %s at %s", s.Issuer, format(s.At))
	if s.SecondFactor {
		when += ", with MFA"
	}
	end := "valid until " + format(s.Until)
	if now >= s.Until {
		end = "expired " + format(s.Until)
	}
	return []term.Field{
		{Label: "SSO login", Weight: term.Background, Lines: []string{when, end}},
		{Label: "subject", Weight: term.Background, Minor: true, Lines: cli.NonEmpty(s.Subject), Quoted: true},
		{Label: "member of", Weight: term.Background, Lines: text.Strings(s.Groups)},
	}
}

// ProviderOnlyText returns a note for a user who is identified only by an identity provider. It returns "" if the
// policy lists the user's key.
func ProviderOnlyText(s *policy.SignIn) string {
	if !s.ProvidersWord() {
		return ""
	}
	return fmt.Sprintf("identified only by %s", s.Issuer)
}

// cutShortText returns a note if the grant is, or will be, shorter than requested because an SSO session that it
// depends on expires first. Otherwise it returns nil.
func cutShortText(c *cli.Connection, r client.Request) []string {
	now := c.Clock()
	if s := r.CutShortBy(); s != nil {
		return []string{fmt.Sprintf("shortened: the SSO session of %s expires at that time", s.Person)}
	}
	if s := r.FirstSignInToEnd(); r.Grant == nil && s != nil && IsOpen(r, now) && s.Until < max(now, r.At).Add(r.Duration) {
		return []string{fmt.Sprintf("will end early at %s, when the SSO session of %s expires", c.Instant(s.Until), s.Person)}
	}
	return nil
}
