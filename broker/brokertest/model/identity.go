package model

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// actor is the signer of a message, as established by the policy and any SSO token.
type actor struct {
	name    string
	listed  bool   // The policy lists the signing key for this user. If it does not, the identity rests on the SSO token alone.
	machine bool   // a workload identity
	account string // their own account, or ""

	// The rest comes from an SSO token.
	issuer, subject string
	groups          []string // such as corp:dba
	passedMFA       bool
	since, until    Time // when the SSO session starts and ends; without SSO, until is the constant never
	// When the user logged in at the identity provider. This can be later than the "since" field, which depends on the
	// token's issue time (iat), because some providers backdate that time.
	authenticated Time
	claims        claims
}

// isAmong reports whether the actor is one of the named users, or in one of the named groups. An SSO token proves only
// membership of the identity provider's groups. To match a user or group that the policy defines, the actor must have
// signed with a key that the policy lists.
func (p *Policy) isAmong(a actor, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return slices.Contains(a.groups, name) || (a.machine && name == a.name) ||
			(a.listed && (name == a.name || slices.Contains(p.Groups[name], a.name)))
	})
}

// isSame reports whether two actors are one user, who may have two names after being renamed at the provider.
func (a actor) isSame(b actor) bool {
	return a.name == b.name || (a.subject != "" && a.issuer == b.issuer && a.subject == b.subject)
}

// identify returns who signed a message. It looks the signer up in the newest policy revision, even if the message
// names an older one.
func (c Chain) identify(m *message, published Published) (actor, Reason) {
	p := c.Newest()
	user := p.People[m.Person]
	a := actor{name: m.Person, listed: p.lists(m.Person, m.signature.Key), account: user.Account, until: never}
	switch {
	case m.signature.Origin != "":
		if m.SignIn != nil || m.signature.Origin != p.Page || !slices.Contains(user.Passkeys, m.signature.Key) {
			return actor{}, PasskeyMisused
		}
		a.listed = true
		return a, OK
	case m.SignIn != nil:
		return c.identifyByToken(a, m, published)
	case !a.listed:
		return actor{}, UnlistedKey
	}
	return a, OK
}

// identifyByToken checks the SSO or CI token in a message. It completes the actor a with details from the token, such
// as the subject, the groups and the session's lifetime.
func (c Chain) identifyByToken(a actor, m *message, published Published) (actor, Reason) {
	p := c.Newest()
	issuer, known := p.Issuers[m.SignIn.Issuer]
	header, token := decodeToken(m.SignIn.Token)
	kid := header.text("kid")
	signed := slices.ContainsFunc(slices.Concat(issuer.Keys, published[issuer.KeysURL]), func(k ProviderKey) bool {
		return k.Public == m.tokenSigner && (k.ID == kid || k.ID == "" || kid == "")
	})
	owner := p.ownerOf(m.signature.Key)
	switch {
	case !known || token.text("iss") != issuer.URL:
		return actor{}, UnknownIssuer
	case !signed:
		return actor{}, ForgedToken
	case owner != "" && !a.listed:
		return actor{}, ForeignKey
	}
	a.issuer = m.SignIn.Issuer
	a.claims = token

	sum := sha256.Sum256(fmt.Appendf(nil, "pim-ssh sign-in 1\n%s\n%s\n%s\n", c[0].Hash, m.signature.Key, m.SignIn.Salt))
	binding := "pim-ssh." + base64.RawURLEncoding.EncodeToString(sum[:])
	var why Reason
	if machine, is := p.Machines[a.name]; is {
		why = a.readJob(machine, binding)
	} else {
		why = a.readUser(p, issuer, binding)
	}

	// End the SSO session at the lowest limit that any policy revision has set since the message was signed. Raising
	// the limit then does not lengthen an existing session.
	for _, p := range c[m.Policy.Revision-1:] {
		lasts := p.Issuers[a.issuer].Lasts
		if a.machine {
			lasts = p.Machines[a.name].Lasts
		}
		a.until = min(a.until, a.since+cmp.Or(lasts, never))
	}

	switch {
	case why != OK:
		return actor{}, why
	case a.since <= 0 || m.Created >= a.until,
		max(token.time("iat"), token.time("nbf"), a.authenticated) > m.Created+skew:
		return actor{}, TokenTime
	}
	return a, OK
}

// readJob checks the token of a workload identity, and fills in the actor from it. The token's aud claim must equal
// binding, a hash that ties the token to the key that signed the message.
func (a *actor) readJob(machine Machine, binding string) Reason {
	a.machine = true
	a.subject = a.claims.text("sub")
	a.since = a.claims.time("iat")
	switch {
	case machine.Issuer != a.issuer:
		return UnknownIssuer
	case !slices.Equal(a.claims.list("aud"), []string{binding}):
		return UnboundToken
	case !a.claims.hasAll(machine.Claims):
		return WrongClaims
	}
	return OK
}

// readUser checks the token of an SSO user, and fills in the actor from it. The token's nonce claim must equal binding,
// a hash that ties the token to the key that signed the message.
func (a *actor) readUser(p *Policy, issuer Issuer, binding string) Reason {
	token := a.claims
	a.subject = token.text(issuer.Subject)
	a.since = token.time("iat")
	if !issuer.SinceIssued {
		a.since = min(a.since, token.time("auth_time"))
	}
	a.authenticated = a.since
	if late := token.time("auth_time") - token.time("iat"); late > 0 {
		a.authenticated += min(late, 300)
	}

	for _, group := range append(token.list(issuer.Groups), token.keysOfObjects(issuer.Groups)...) {
		a.groups = append(a.groups, a.issuer+":"+group)
	}
	for claim, values := range issuer.SecondFactor {
		for _, value := range token.list(claim) {
			a.passedMFA = a.passedMFA || slices.Contains(values, value)
		}
	}

	switch {
	case issuer.Client == "" || !slices.Contains(token.list("aud"), issuer.Client):
		return WrongAudience
	case (token.find("azp") != nil || len(token.list("aud")) > 1) && token.text("azp") != issuer.Client:
		return WrongAudience
	case token.text("nonce") != binding:
		return UnboundToken
	case a.subject == "" || !token.hasAll(issuer.Claims):
		return WrongClaims
	}

	// If the policy links the subject to a user, the message must be in that user's name.
	for name, user := range p.People {
		if user.Subjects[a.issuer] == a.subject {
			if name != a.name {
				return WrongName
			}
			return OK
		}
	}

	if a.name != escapeName(issuer.withoutDomain(token.text(issuer.Name)), a.subject)+"@"+a.issuer {
		return WrongName
	}
	switch account := issuer.withoutDomain(token.text(issuer.Account)); {
	case p.userWithAccount(account) != "":
		return AccountTaken
	case isAccountName(account) && !p.isShared(account):
		a.account = account
	}
	return OK
}

var accountName = regexp.MustCompile(`^[A-Za-z0-9_.@'\\-]{1,128}$`)

// isAccountName reports whether name is a valid account. It excludes numbers, which tools take for a uid, and sudo's
// keyword ALL.
func isAccountName(name string) bool {
	return accountName.MatchString(name) && strings.Trim(name, "0123456789") != "" && name != "ALL"
}

func (i Issuer) withoutDomain(name string) string {
	if at := strings.LastIndex(name, "@"); at >= 0 && i.Domain != "" && strings.EqualFold(name[at+1:], i.Domain) {
		return name[:at]
	}
	return name
}

// userWithAccount returns the listed user whose account this is, or "".
func (p *Policy) userWithAccount(account string) string {
	for name, user := range p.People {
		if strings.EqualFold(user.Account, account) {
			return name
		}
	}
	return ""
}

// claims is the header or the payload of a JWT.
type claims map[string]any

func decodeToken(jwt string) (header, payload claims) {
	parts := strings.Split(jwt, ".")
	if len(parts) != 3 {
		return nil, nil
	}
	return decodeClaims(parts[0]), decodeClaims(parts[1])
}

func decodeClaims(part string) (c claims) {
	data, err := base64.RawURLEncoding.DecodeString(part)
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err != nil || decoder.Decode(&c) != nil {
		return nil
	}
	return c
}

// find returns a claim by its name, or by a path such as realm_access.roles. Names can contain dots too.
func (c claims) find(path string) any {
	if value, found := c[path]; found && path != "" {
		return value
	}
	for i, char := range path {
		if inner, is := c[path[:i]].(map[string]any); is && char == '.' {
			return claims(inner).find(path[i+1:])
		}
	}
	return nil
}

func (c claims) text(path string) string { return textOf(c.find(path)) }

// textOf returns a string, a number or a boolean as it is written, and "" for anything else.
func textOf(value any) string {
	switch value.(type) {
	case string, json.Number, bool:
		return fmt.Sprint(value)
	}
	return ""
}

// list returns the texts in a list. A single value is a list of one.
func (c claims) list(path string) (texts []string) {
	items, isList := c.find(path).([]any)
	if !isList && c.find(path) != nil {
		return []string{c.text(path)}
	}
	for _, item := range items {
		texts = append(texts, textOf(item))
	}
	return texts
}

// keysOfObjects reads a claim that is a JSON object, and returns the keys whose values are non-empty objects. For
// {"dba": {"x": 1}, "dev": {}}, it returns only "dba".
func (c claims) keysOfObjects(path string) (keys []string) {
	object, _ := c.find(path).(map[string]any)
	for key, value := range object {
		if inner, _ := value.(map[string]any); len(inner) > 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

func (c claims) time(name string) Time {
	number, _ := c[name].(json.Number)
	seconds, _ := number.Float64()
	return Time(seconds)
}

func (c claims) hasAll(required map[string]string) bool {
	for path, value := range required {
		if c.text(path) != value {
			return false
		}
	}
	return true
}
