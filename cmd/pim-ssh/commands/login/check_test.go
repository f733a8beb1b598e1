package login

import (
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func TestSSOCheckOfADraftPolicyPrintsTheUsersSubjectAndSavesNothing(t *testing.T) {
	t.Parallel()
	c := newComputer(t, nil)
	file := filepath.Join(t.TempDir(), "policy.yaml")
	c.must(os.WriteFile(file, []byte(policyfile.Write(c.deployment.Chain.Current())), 0o600))
	sound := c.login("--check", file).want(0, "id-zoe", "from the identity provider's administrator", "zoe@corp", "corp:all corp:dba", "is valid")
	c.login("--check", "github", file).want(0, "the SSO configuration for github is valid")
	env := c.env()
	env.Format = cli.JSON
	c.run(t.Context(), env, Command, "--check", c.chain).want(0, `"subject":"id-zoe"`, `"problems":[]`)
	if len(c.files()) > 0 || strings.Contains(sound.output, "warning") {
		t.Errorf("it saved %v, and printed:\n%s", c.files(), sound.output)
	}
}

func TestLoginCheckReportsEachSSOMisconfiguration(t *testing.T) {
	t.Parallel()
	set := func(name string, value any) func(*computer, *policy.Document) {
		return withTokenClaims(func(c issuertest.Claims) { c[name] = value })
	}
	drop := func(names ...string) func(*computer, *policy.Document) {
		return withTokenClaims(func(c issuertest.Claims) {
			for _, name := range names {
				delete(c, name)
			}
		})
	}
	skew := func(by time.Duration) func(*computer, *policy.Document) {
		return func(c *computer, _ *policy.Document) { c.corp.SetClock(func() time.Time { return time.Now().Add(by) }) }
	}
	listed := func(then func(*computer)) func(*computer, *policy.Document) {
		return func(c *computer, doc *policy.Document) {
			keys, err := issuer.ParseKeySet(c.corp.KeySet())
			c.must(err)
			withCorp(func(corp *policy.Issuer) {
				corp.KeysURL = ""
				corp.Keys = keys
			})(c, doc)
			then(c)
		}
	}
	for name, test := range map[string]struct {
		edit func(*computer, *policy.Document)
		says []string
	}{
		"a slash after url": {withCorp(func(corp *policy.Issuer) { corp.URL += "/" }), []string{"problem: provider: corp reports its issuer as"}},
		"keys elsewhere": {withCorp(func(corp *policy.Issuer) { corp.KeysURL += "2" }),
			[]string{"problem: keys: the policy's key set URL is", "problem: keys: cannot fetch the keys from"}},
		"too many keys": {func(c *computer, _ *policy.Document) {
			for range idtoken.MaxKeys {
				c.corp.Rotate(c.t)
			}
		}, []string{"problem: keys: cannot fetch the keys from"}},
		"listed keys that are outdated": {listed(func(c *computer) { c.corp.Rotate(c.t); c.corp.Withdraw() }),
			[]string{"problem: keys: the identity provider has retired", "problem: keys: the token is not signed by any", "warning: keys: the identity provider's key"}},
		"another algorithm": {func(c *computer, _ *policy.Document) {
			c.corp.RotateTo(jose.SigningKey{Algorithm: jose.EdDSA, Key: ed25519.NewKeyFromSeed(make([]byte, 32))})
		}, []string{"problem: provider: the identity provider only signs with EdDSA", `problem: token: cannot parse the token: its algorithm is "EdDSA"`}},
		"the provider is down": {func(c *computer, _ *policy.Document) { c.corp.Down() }, []string{"problem: provider: identity provider corp at"}},
		"another issuer":       {set("iss", "https://sts.example"), []string{"problem: iss:"}},
		"another audience":     {set("aud", "wiki"), []string{`problem: aud: the token's audience is "wiki"`}},
		"a second audience": {withTokenClaims(func(c issuertest.Claims) {
			c["aud"] = []string{"pim-ssh", "wiki"}
			delete(c, "azp")
		}), []string{"problem: aud: the token has several"}},
		"another party":   {set("azp", "wiki"), []string{"problem: token: the token from corp has the claim azp"}},
		"a changed nonce": {set("nonce", "x"), []string{"problem: nonce: the identity provider changed"}},
		"several at once": {drop("nonce", "auth_time", "sub"), []string{"problem: nonce: the identity provider dropped",
			"problem: auth_time: the token has no", "problem: subject: the token has no sub claim"}},
		"no name or account": {drop("preferred_username"), []string{"warning: name: the token has no", "warning: account:"}},
		// https://github.com/panva/jose/issues/73
		"auth_time as a date": {set("auth_time", "2026-03-14T18:52:01.180Z"), []string{"problem: auth_time: the token has no auth_time claim that is a"}},
		"groups with commas":  {set("groups", "all,dba"), []string{"warning: groups: several groups in one string", "warning: groups: you are not in any"}},
		// https://github.com/netbirdio/netbird/issues/5658
		"groups as a list of objects": {set("groups", []map[string]string{{"name": "dba"}}), []string{"warning: groups: the groups claim is empty, or has a shape"}},
		"a backdated iat without auth_time": {func(c *computer, doc *policy.Document) {
			withCorp(func(corp *policy.Issuer) { corp.SinceIssued = true })(c, doc)
			role := doc.Roles["db-admin"]
			role.Factors.Ask = policy.SignInFactor
			role.Factors.Fresh = 5 * 60
			role.Eligible = []policy.Name{"corp:dba"}
			doc.Roles["db-admin"] = role
			c.corp.Amend(func(claims issuertest.Claims) {
				claims["iat"] = time.Now().Unix() - 300
				claims["auth_time"] = nil
			})
		}, []string{"warning: since: the identity provider dates its tokens"}},
		"a claim that the policy wants": {withCorp(func(corp *policy.Issuer) { corp.Claims = map[string]string{"hd": "corp.example"} }),
			[]string{"problem: claims: the token has no hd claim"}},
		"the account of a role":   {set("preferred_username", "postgres"), []string{`warning: account: the token's preferred_username claim is "postgres"`}},
		"a listed user's account": {set("preferred_username", "alice"), []string{"problem: token: corp gives alice@corp the account"}},
		"max_age is ignored":      {set("auth_time", time.Now().Add(-3*time.Hour).Unix()), []string{"problem: auth_time: the identity provider ignored max_age"}},
		"a clock ahead":           {skew(5 * time.Minute), []string{"problem: clock: the identity provider's clock is"}},
		"a clock behind":          {skew(-time.Hour), []string{"problem: clock: the identity provider's clock is"}},
		"overage":                 {set("_claim_names", map[string]string{"groups": "src1"}), []string{"problem: groups: you are in too many"}},
		"a token too large":       {set("groups", strings.Repeat("g", statement.MaxToken)), []string{"problem: token: the token is"}},
		"a large token":           {set("more", strings.Repeat("g", statement.MaxToken/2)), []string{"warning: token: the token is"}},
		"no groups":               {drop("groups"), []string{"problem: groups: the token has no"}},
		"groups spelt as paths":   {set("groups", []string{"/dba"}), []string{"warning: groups: you are not in any"}},
		"a password alone":        {set("amr", []string{"pwd"}), []string{"warning: second_factor: the token does not show MFA: amr is [pwd]"}},
		"a subject that changes": {withCorp(func(corp *policy.Issuer) { corp.Subject = "preferred_username" }),
			[]string{"warning: subject:"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newComputer(t, test.edit)
			code := 0
			if strings.HasPrefix(test.says[0], "problem") {
				code = 1
			}
			output := c.login("--check", c.chain).want(code, test.says...).output
			if remarks := strings.Count(output, "\nproblem: ") + strings.Count(output, "\nwarning: "); remarks != len(test.says) ||
				strings.Contains(output, "is valid") {
				t.Errorf("want %d remarks, and not valid:\n%s", len(test.says), output)
			}
		})
	}
}

// A token without a valid signature is never sound, whatever it claims.
func FuzzCheckToken(f *testing.F) {
	f.Add(`{"iss":"https://corp.test","aud":["pim-ssh"],"iat":1e9,"auth_time":1e9,"sub":"s","groups":["a"],"_claim_names":{}}`)
	corp := brokertest.NewProvider(f, "corp")
	doc := brokertest.New(f, corp.AddTo).Chain.Current()
	encode := base64.RawURLEncoding.EncodeToString
	f.Fuzz(func(t *testing.T, claims string) {
		token := fmt.Sprintf("%s.%s.AAAA", encode([]byte(`{"alg":"ES256"}`)), encode([]byte(claims)))
		r := report{Issuer: "corp"}
		r.checkToken(trial{doc: doc, providerKeys: []idtoken.Key{corp.Key},
			head: statement.Head{Created: 1e9, SignIn: statement.SignIn{Issuer: "corp", Token: token}}})
		if len(r.Problems) == 0 || r.SignIn != nil || slices.ContainsFunc(r.Problems, func(p remark) bool { return p.Fix == "" }) {
			t.Errorf("%+v", r)
		}
	})
}
