package scripts

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/pool/tokenfile"
)

// providers holds a script's two identity providers: corp for users, and github for CI jobs.
type providers struct {
	corp   *issuertest.Provider
	github *issuertest.Actions
}

// provider implements the command "provider", which controls the script's identity providers:
//
//	provider start FILE           starts both and appends their settings to FILE; listed users get the subject id-NAME
//	provider user NAME GROUP AGE  makes $BROWSER log in as a user who authenticated AGE ago, with MFA if AGE is 0s
//	provider job ACTOR            sets the environment variables of a GitHub Actions job that ACTOR started
//	provider instance ID FILE     writes the token file with which a cloud instance enrols in the pool vm
//	provider down, provider up    stops and resumes corp
//	provider rotate               gives corp a new signing key, and withdraws the old one
func (s *script) provider(ts *testscript.TestScript, _ bool, args []string) {
	switch p := &s.providers; args[0] {
	case "start":
		p.corp = issuertest.New(s.t)
		p.github = issuertest.NewActions(s.t)
		s.listProviders(ts, args[1])
	case "user":
		age, err := time.ParseDuration(args[3])
		ts.Check(err)
		user := issuertest.User{Name: args[1], Groups: []string{args[2], "canteen"},
			Claims: issuertest.Claims{"login": args[1][:3] + "1"}}
		if age == 0 {
			user.AMR = []string{"mfa"}
		}
		p.corp.Add(user)
		p.corp.Amend(func(claims issuertest.Claims) {
			claims["auth_time"] = time.Now().Add(-age).Unix()
			claims["exp"] = time.Now().Unix() // the token's expiry must not end the login
		})
		ts.Setenv("BROWSER", p.corp.BrowserCommand(s.t, user.Name))
	case "job":
		for _, variable := range p.github.Job(issuertest.Claims{"actor": args[1] + "\x1b[2J\nref"}) {
			name, value, _ := strings.Cut(variable, "=")
			ts.Setenv(name, value)
		}
	case "instance":
		s.writeInstanceToken(ts, args[1], args[2])
	case "down":
		p.corp.Down()
	case "up":
		p.corp.Up()
	case "rotate":
		p.corp.Rotate(s.t)
		p.corp.Withdraw()
	default:
		ts.Fatalf("unknown command: provider %s", args[0])
	}
}

func (s *script) listProviders(ts *testscript.TestScript, file string) {
	corp := s.providers.corp
	github := s.providers.github
	issuers := fmt.Sprintf("issuers:\n  corp: {url: %q, keys: %q, ca: %q, client: %s, account: login, groups: groups, "+
		"second_factor: {amr: [mfa]}, lasts: 4h}\n  github: {url: %q, keys: %q, ca: %q}\n",
		corp.URL, corp.KeysURL, corp.CA, issuertest.Client, github.URL, github.KeysURL, github.CA)
	ts.Check(os.WriteFile(ts.MkAbs(file), []byte(ts.ReadFile(file)+issuers), 0o600))
	path := filepath.Join(s.work, "dev", "policy.yaml")
	people := regexp.MustCompile(`(?m)^  (\w+): \{keys: `).ReplaceAllString(ts.ReadFile(path), "  $1: {subjects: {corp: id-$1}, keys: ")
	ts.Check(os.WriteFile(path, []byte(people), 0o600))
}

func (s *script) writeInstanceToken(ts *testscript.TestScript, instance, path string) {
	c, err := client.Join(client.Config{Dir: s.t.TempDir()}, []byte(ts.ReadFile("revised.chain")))
	ts.Check(err)
	defer c.Close()
	corp := s.providers.corp
	now := time.Now()
	request := tokenfile.Request{Chain: c.Chain(), Pool: "vm", Address: "127.0.0.7", Now: statement.TimeOf(now), Life: 3600, Random: rand.Reader}
	file, err := request.ByWorkloadIdentity(func(audience string) (string, error) {
		return corp.Sign(s.t, issuertest.Claims{"iss": corp.URL, "aud": audience, "iat": now.Unix(), "sub": "vm", "instance": instance}), nil
	})
	ts.Check(err)
	data, err := file.Encode()
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(path), data, 0o600))
}
