package tokenfile_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool/tokenfile"
)

// Google signs the tokens of users and of instances as one issuer. The claims that it must send for users, such as hd,
// are missing from an instance's token.
func TestUsersAndPoolCanShareGoogleAsIdentityProvider(t *testing.T) {
	google := brokertest.NewProvider(t, "cloud")
	p := brokertest.NewWithPools(t, func(doc *policy.Document) {
		entry := google.Issuer()
		entry.Claims = map[string]string{"hd": "corp.example", "email_verified": "true"}
		doc.Issuers["cloud"] = entry
		web := doc.Pools["web"]
		web.Instance = "google.compute_engine.instance_id"
		doc.Pools["web"] = web
	})
	full := map[string]any{"compute_engine": map[string]any{"instance_id": "152986662232938449", "project_number": 739419398126}}
	for name, test := range map[string]struct {
		claims brokertest.Claims
		want   string
	}{
		"an instance": {brokertest.Claims{"sub": "web", "azp": "web", "google": full}, "web-152986662232938449 <nil>"},
		"a user":      {brokertest.Claims{"sub": "zoe", "hd": "corp.example", "email_verified": true, "google": full}, "claim sub"},
		// https://github.com/hashicorp/vault-plugin-auth-gcp/issues/190
		"Cloud Run, or no format=full": {brokertest.Claims{"sub": "web", "azp": "web"}, "google.compute_engine.instance_id"},
	} {
		r := tokenfile.Request{Chain: p.Chain, Pool: "web", Address: brokertest.PoolAddress, Now: brokertest.Now(), Life: 3600, Random: rand.Reader}
		file, err := r.ByWorkloadIdentity(func(audience string) (string, error) {
			test.claims["iss"] = google.Issuer().URL
			test.claims["aud"] = audience
			test.claims["iat"] = int64(r.Now)
			return google.Token(test.claims), nil
		})
		if err == nil {
			_, err = hostverify.VerifyNewToken(p.Chain, file.Token, r.Now)
		}
		if got := fmt.Sprintf("%s %v", file.Name, err); !strings.Contains(got, test.want) {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}

	key := brokertest.Key(t)
	for isUser, signIn := range map[bool]statement.SignIn{
		true:  google.SignIn(p.Chain.Deployment(), "zoe", key, brokertest.Claims{"hd": "corp.example", "email_verified": true}),
		false: google.MachineSignIn(p.Chain.Deployment(), key, brokertest.Claims{"sub": "web", "google": full}),
	} {
		p.SignedIn("zoe@cloud", key, signIn)
		opened, err := statement.Open(p.SignRequest("zoe@cloud", "db-admin", "db1", 60, brokertest.Key(t), nil))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := broker.Identify(p.Chain, opened); (err == nil) != isUser {
			t.Errorf("a user's token: %t, but: %v", isUser, err)
		}
	}
}
