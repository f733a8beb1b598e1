package mobile

import (
	"testing"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

func TestGrantCanStillBeRevokedAfterItsOIDCSigningKeyIsWithdrawn(t *testing.T) {
	github := issuertest.NewActions(t)
	s := newSite(t, func(doc *policy.Document) {
		doc.Issuers = map[statement.IssuerName]policy.Issuer{"github": {URL: github.URL, KeysURL: github.KeysURL, CA: github.CA}}
		doc.Machines = map[statement.Person]policy.Machine{
			"shop": {Issuer: "github", Lasts: 3600, Claims: map[string]string{"repository_id": "42", "ref": "refs/heads/main"}}}
		doc.Roles["release"] = doc.Roles["db-admin"]
		editRole(doc, "release", func(r *policy.Role) {
			r.Eligible = []policy.Name{"shop"}
			r.Sudo = nil
			r.Groups = nil
		})
	})
	keys := must(issuer.Fetch(t.Context(), s.Chain.Current().Issuers["github"].KeySource(), nil))
	must(s.node.Propose(t.Context(), fsm.SetKeys(keys, s.clock())))
	key := brokertest.Key(t)
	signIn := statement.SignIn{Issuer: "github", Salt: "0123456789abcdef0123456789abcdef"}
	signIn.Token = github.Token(t, statement.Commitment(s.Chain.Deployment(), must(statement.KeyOf(key.PublicKey())), signIn.Salt), nil)
	s.SignedIn("shop", key, signIn)
	request := s.SignRequest("shop", "release", "db1", 1800, brokertest.Key(t), nil)
	link := "/r/" + string(s.file(request).Request)
	s.file(s.Approve("carol", request, nil))
	github.Rotate(t)
	github.Withdraw()

	bob := s.signedIn("bob")
	wantText(t, bob.get("/access"), link, ">unverified<", "!verification failed")
	wantText(t, bob.get(link), "unverified; the brokers report it as active", revokeButton, "!"+approveButton, "!Approved")
	wantText(t, bob.press(link, "approve"), "had no effect")
	wantText(t, bob.press(link, "revoke"), "revoked, not yet confirmed by db1", "!"+revokeButton)
}
