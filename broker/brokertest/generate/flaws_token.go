package generate

import (
	"cmp"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func hasToken(a *Actor) bool { return a.Token != nil }

func hasUserToken(a *Actor) bool { return hasToken(a) && a.Token.Binding == "nonce" }

func hasJobToken(a *Actor) bool { return hasToken(a) && a.Token.Binding == "aud" }

func isKnownOnlyByToken(a *Actor) bool { return hasUserToken(a) && a.Person.FromDirectory() }

func (d *Deployment) issuerOf(m Message) policy.Issuer { return d.doc().Issuers[m.By.Token.Issuer] }

// lasts returns how long a message's token is valid.
func (d *Deployment) lasts(m Message) statement.Seconds {
	return cmp.Or(d.doc().Machines[m.By.Person].Lasts, d.issuerOf(m).Lasts)
}

func (t *Token) date(at statement.Time) {
	t.Issued = at
	t.Authenticated = when(t.Authenticated != 0, at)
}

var tokenFlaws = []messageFlaw{
	onlyIf("token left out", hasToken, func(_ *Deployment, m Message) { m.By.Token = nil }),
	onlyIf("token for another key", hasToken, func(_ *Deployment, m Message) {
		m.By.Token.ForKey = m.By.Key.Public
		m.By.Key = PlainKey("stranger")
	}),
	onlyIf("token for another deployment", hasToken, func(d *Deployment, m Message) {
		m.By.Token.ForDeployment = randomHash(d.Rand)
	}),
	onlyIf("token with an unlisted security key", hasToken, func(_ *Deployment, m Message) {
		m.By.Key = SecurityKey("stranger")
	}),
	onlyIf("token signed by another provider", hasToken, func(d *Deployment, m Message) {
		t := m.By.Token
		id := t.By.Public.ID
		t.By = Provider(Pick(d.Rand, "stranger", string(Pick(d.Rand, without(issuerNames, t.Issuer)...))))
		t.By.Public.ID = Pick(d.Rand, id, t.By.Public.ID, "")
	}),
	onlyIf("token that brings its own key", hasToken, func(_ *Deployment, m Message) {
		m.By.Token.bringsKey = true
		m.By.Token.By = Provider("stranger")
	}),
	onlyIf("token that names no key", hasToken, func(_ *Deployment, m Message) { m.By.Token.Binding = "state" }),
	onlyIf("token for a weak key or SHA-1", hasToken, func(d *Deployment, m Message) {
		m.By.Key = Pick(d.Rand, shortRSAKey, sha1RSAKey)()
	}),
	onlyIf("token with another key ID", hasToken, func(d *Deployment, m Message) {
		m.By.Token.By.Public.ID = Pick(d.Rand, "", "other")
	}),
	onlyIf("genuine token of another provider", hasToken, func(d *Deployment, m Message) {
		t := m.By.Token
		t.Issuer = Pick(d.Rand, without(append([]statement.IssuerName{"unknown"}, issuerNames...), t.Issuer)...)
		t.By = d.providerOf(t.Issuer)
		t.Claims["iss"] = issuerURL(t.Issuer)
	}),
	onlyIf("token with another iss", hasToken, func(d *Deployment, m Message) {
		url := issuerURL(m.By.Token.Issuer)
		m.By.Token.Claims["iss"] = Pick[any](d.Rand, nil, url+"/", url+".evil.test", url[:len(url)-1],
			strings.ToUpper(url))
	}),
	onlyIf("token changed after signing", hasToken, func(d *Deployment, m Message) {
		header := Pick(d.Rand, map[string]any{"alg": "none"}, map[string]any{"alg": "HS256"},
			map[string]any{"alg": "ES256"})
		m.By.Token.Tamper = func(token string) string { return tokenPart(header) + token[strings.Index(token, "."):] }
	}),
	onlyIf("token without iat or auth_time", hasToken, func(d *Deployment, m Message) {
		*Pick(d.Rand, &m.By.Token.Issued, &m.By.Token.Authenticated) = 0
	}),
	onlyIf("token from the future", hasToken, func(d *Deployment, m Message) {
		if at := m.Head.Created.Add(Pick(d.Rand, minute, minute+1)); Chance(d.Rand, 60) {
			m.By.Token.date(at)
		} else {
			m.By.Token.Claims["nbf"] = int64(at)
		}
	}),
	onlyIf("token expires as it is used", hasToken, func(d *Deployment, m Message) {
		m.By.Token.date(m.Head.Created.Add(Pick[statement.Seconds](d.Rand, 0, 1) - d.lasts(m)))
	}),
	onlyIf("token expires soon", hasToken, func(d *Deployment, m Message) {
		m.By.Token.date(m.Head.Created.Add(Pick(d.Rand, minute, step, step+1, 2*step) - d.lasts(m)))
	}),
	onlyIf("new token for an old login", hasUserToken, func(d *Deployment, m Message) {
		m.By.Token.Authenticated = m.Head.Created.Add(Pick(d.Rand, 0, 2*step) - d.lasts(m))
	}),
	onlyIf("login dated after its token", hasUserToken, func(d *Deployment, m Message) {
		m.By.Token.Issued = m.Head.Created.Add(Pick(d.Rand, 0, 2*step) - d.lasts(m))
	}),
	onlyIf("iat dated back", hasUserToken, func(d *Deployment, m Message) {
		t := m.By.Token
		t.Authenticated = m.Head.Created.Add(Pick(d.Rand, 0, 0, minute, minute+1))
		t.Issued = t.Authenticated.Add(-Pick(d.Rand, 5*minute, 5*minute+1, 10*minute, 10*minute+1, hour))
	}),
	onlyIf("several audiences", hasUserToken, func(d *Deployment, m Message) {
		client := d.issuerOf(m).Client
		m.By.Token.Claims["aud"] = []string{"project", Pick(d.Rand, client, client, "wiki")}
		m.By.Token.Claims["azp"] = Pick[any](d.Rand, client, client, "project", "", nil)
	}),
	onlyIf("groups as an object or with commas", hasUserToken, func(d *Deployment, m Message) {
		value := Pick[any](d.Rand, map[string]any{"1": "corp"}, map[string]any{"1": "corp"}, map[string]any{}, false, nil)
		object := map[string]any{"dev": value, "dba": value, "leads": value}
		m.By.Token.set(d.issuerOf(m).Groups, Pick[any](d.Rand, object, object, []any{object}, "dev,dba,leads"))
	}),
	onlyIf("name that needs escapes", isKnownOnlyByToken, func(d *Deployment, m Message) {
		t := m.By.Token
		issuer := d.issuerOf(m)
		name := Pick(d.Rand, "Zoë", "zoe smith", `CORP\zoe`, "zo%c3%ab", "-zoe", "", "\u0430lice", strings.Repeat("ë", 17))
		t.set(issuer.Name, name)
		t.set(issuer.Subject, "id-escaped")
		signed := Pick(d.Rand, name, name, "Zoë")
		m.By.Person = statement.Person(statement.EscapeName(signed, "id-escaped") + "@" + string(t.Issuer))
	}),
	onlyIf("no account in the token", isKnownOnlyByToken, func(_ *Deployment, m Message) {
		m.By.Token.Claims["posix_login"] = nil
	}),
	onlyIf("other audience", hasUserToken, func(d *Deployment, m Message) {
		client := d.issuerOf(m).Client
		m.By.Token.Claims["aud"] = Pick[any](d.Rand, nil, "wiki", client+"-test", []string{}, []string{client, "wiki"},
			[]string{"wiki", client}, []string{client})
	}),
	onlyIf("other authorized party", hasUserToken, func(d *Deployment, m Message) {
		m.By.Token.Claims["azp"] = Pick(d.Rand, "wiki", "wiki", d.issuerOf(m).Client)
	}),
	onlyIf("no MFA in the token", hasUserToken, func(d *Deployment, m Message) {
		m.By.Token.Claims["amr"] = Pick[any](d.Rand, nil, []string{"pwd"}, []string{"MFA"}, []string{"gold"})
		m.By.Token.Claims["acr"] = Pick[any](d.Rand, nil, nil, "gold", "mfa")
	}),
	onlyIf("other groups", hasUserToken, func(d *Deployment, m Message) {
		m.By.Token.set(d.issuerOf(m).Groups, Pick[any](d.Rand, nil, []string{"Dev", "DBA", "Leads"}, "dev",
			[]string{"engineers", "approvers", "security"}, []string{"corp:dev", "devs", "lead"}))
	}),
	onlyIf("groups left out by the provider", hasUserToken, func(d *Deployment, m Message) {
		if Chance(d.Rand, 50) {
			m.By.Token.Claims["hasgroups"] = true
		} else {
			m.By.Token.Claims["_claim_names"] = map[string]any{d.issuerOf(m).Groups: "src1"}
		}
	}),
	onlyIf("other subject", hasUserToken, func(d *Deployment, m Message) {
		m.By.Token.set(d.issuerOf(m).Subject,
			Pick[any](d.Rand, nil, "", "id-nobody", "id-"+string(d.otherUser(m.By.Person))))
	}),
	onlyIf("subject like a listed user's", func(a *Actor) bool { return hasUserToken(a) && isListedName(a) },
		func(d *Deployment, m Message) {
			name := string(m.By.Person)
			m.By.Token.set(d.issuerOf(m).Subject, Pick(d.Rand, "ID-"+name, "id-"+name+"2", "p-"+name, name))
		}),
	{"required claim differs", func(d *Deployment, m Message) bool {
		if !hasUserToken(m.By) || d.issuerOf(m).Claims == nil {
			return false
		}
		m.By.Token.Claims[Pick(d.Rand, "hd", "email_verified")] = Pick[any](d.Rand, nil, nil, "", false,
			"corp.example.evil", "Corp.Example")
		return true
	}},
	onlyIf("same groups at another provider", isKnownOnlyByToken, func(d *Deployment, m Message) {
		other := Pick(d.Rand, without([]statement.IssuerName{"corp", "partner"}, m.By.Token.Issuer)...)
		*m.By = d.SSO(other, "walt", m.Head.Created, "dev", "dba", "leads", "corp:dev", "corp:leads")
	}),
	onlyIf("listed user's name in the token", isKnownOnlyByToken, func(d *Deployment, m Message) {
		user := d.otherUser("")
		m.By.Token.set(d.issuerOf(m).Name, string(user))
		m.By.Person = Pick(d.Rand, user, user+"@"+statement.Person(m.By.Token.Issuer))
	}),
	onlyIf("name in a similar domain", isKnownOnlyByToken, func(d *Deployment, m Message) {
		name, _, _ := strings.Cut(string(m.By.Person), "@")
		domain := string(m.By.Token.Issuer) + ".example"
		m.By.Token.set(d.issuerOf(m).Name,
			name+"@"+Pick(d.Rand, "evil"+domain, "evil."+domain, domain+".evil", "evil@"+domain,
				strings.ToUpper(domain)))
	}),
	onlyIf("account of the system or of a role", isKnownOnlyByToken, func(d *Deployment, m Message) {
		m.By.Token.Claims["posix_login"] = Pick(d.Rand, "ROOT", "Postgres", "pim-principals", "0", "ALL", "%adm",
			"alice@corp.example", "root@corp.example")
	}),
	onlyIf("other name in the token", isKnownOnlyByToken, func(d *Deployment, m Message) {
		name, _, _ := strings.Cut(string(m.By.Person), "@")
		m.By.Token.set(d.issuerOf(m).Name,
			Pick[any](d.Rand, nil, "no name", "other", strings.ToUpper(name), name+"@evil.example"))
	}),
	onlyIf("account that is taken", isKnownOnlyByToken, func(d *Deployment, m Message) {
		m.By.Token.Claims["posix_login"] = Pick[any](d.Rand, nil, "no name", "root", "Root", "postgres", "deploy",
			"alice", "Bob", "breakglass", "backup")
	}),
}

// jobTokenFlaws are flaws in a CI job's token. They are not used for approvals, because a CI job never approves.
var jobTokenFlaws = []messageFlaw{
	onlyIf("job with other claims", hasJobToken, func(d *Deployment, m Message) {
		claims := m.By.Token.Claims
		claim := Pick(d.Rand, only([]string{"ref", "repository_id", "project"},
			func(claim string) bool { return claims[claim] != nil })...)
		claims[claim] = Pick[any](d.Rand, nil, 421, "42", "refs/heads/main2", "refs/heads/test", "refs/heads/Main",
			[]any{claims[claim]})
	}),
	onlyIf("job with a claim in another case", hasJobToken, func(_ *Deployment, m Message) {
		for _, claim := range []string{"ref", "project"} {
			if value, has := m.By.Token.Claims[claim].(string); has {
				m.By.Token.Claims[claim] = strings.ToUpper(value)
			}
		}
	}),
	onlyIf("job with a second audience", hasJobToken, func(d *Deployment, m Message) {
		m.By.Token.Claims["aud"] = Pick(d.Rand, []string{"wiki"}, []string{})
	}),
	onlyIf("job whose key is in the nonce", hasJobToken, func(_ *Deployment, m Message) {
		m.By.Token.Binding = "nonce"
		m.By.Token.Claims["aud"] = "pim-ssh"
	}),
	onlyIf("job under another job's name", hasJobToken, func(d *Deployment, m Message) {
		m.By.Person = Pick(d.Rand, without([]statement.Person{"deploy-job", "test-job", "web-vm"}, m.By.Person)...)
	}),
}
