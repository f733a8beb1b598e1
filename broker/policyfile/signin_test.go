package policyfile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// ssoPolicyWith reads testdata/good/sign_in.yaml after replacing text in it. The arguments are pairs of old and new text.
func ssoPolicyWith(t *testing.T, oldNew ...string) *policy.Document {
	t.Helper()
	doc, err := Read("policy.yaml", []byte(strings.NewReplacer(oldNew...).Replace(string(content(t, "testdata/good/sign_in.yaml")))))
	if err != nil {
		t.Fatal(err)
	}
	return &doc
}

// Pieces of text in sign_in.yaml that tests replace.
const (
	inCorp     = "    groups: groups"
	inRole     = "    pending: 30m"
	requesters = `["corp:dba", deploy]`
	approvers  = "{count: 1, from: [approvers]}"
)

func TestSSOGroupNameNeedsNoQuotesInYAML(t *testing.T) {
	for written, want := range map[string][]string{
		"{from: [corp:dba]}":                         {"corp:dba"},
		"{from: [ corp:42 , b, corp:a:b c,corp:/x]}": {"corp:42", "b", "corp:a:b c", "corp:/x"},
		"from: [corp:dba, corp:null]":                {"corp:dba", "corp:null"},
		"{a: [{b:1}], from: [corp:true]}":            {"corp:true"},
		"{from: [corp: dba, corp :dba]}":             {"", "corp :dba"},
	} {
		e := NewEditor("policy.yaml", []byte(written))
		if _, err := e.Text(); err != nil {
			t.Fatalf("%s: %v", written, err)
		}
		var got []string
		for _, item := range itemsOf(e.find("from")) {
			word, _ := (&reader{}).text(item, "each of from")
			got = append(got, word)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q", written, got)
		}
	}
}

func TestPolicyDiffMarksSSOChangesThatWidenAccess(t *testing.T) {
	for what, test := range map[string]struct {
		old, new    string
		there, back string // a line of each difference
	}{
		"other keys": {"example/jwks", "example/other",
			`identity provider corp publishes its keys at "https://login.corp.example/other", was "https://login.corp.example/jwks" (widens access)`,
			`identity provider corp publishes its keys at "https://login.corp.example/jwks", was "https://login.corp.example/other" (widens access)`},
		"another client": {"client: pim-ssh", "client: 7",
			`identity provider corp logs users in with the client "7", was "pim-ssh" (widens access)`,
			`identity provider corp logs users in with the client "pim-ssh", was "7" (widens access)`},
		"a secret is not repeated": {inCorp, inCorp + "\n    client_secret: s3", "identity provider corp has a new client_secret",
			"identity provider corp has no client_secret"},
		"a claim": {inCorp, inCorp + "\n    claims: {hd: corp.example}", `identity provider corp accepts only tokens whose hd is "corp.example"`,
			`identity provider corp accepts tokens with any hd, was "corp.example" (widens access)`},
		"longer": {inCorp, inCorp + "\n    lasts: 2d", "identity provider corp gives access for 2d after an SSO login, was 1d (widens access)",
			"identity provider corp gives access for 1d after an SSO login, was 2d"},
		"since": {inCorp, inCorp + "\n    since: iat", "identity provider corp takes the login time from iat, was auth_time (widens access)",
			"identity provider corp takes the login time from auth_time, was iat"},
		"a second factor": {inCorp, inCorp + "\n    second_factor: {amr: pwd}",
			`identity provider corp indicates MFA with amr "pwd" (widens access)`, `identity provider corp no longer indicates MFA with amr "pwd"`},
		"a new issuer": {"machines:", "  ci: {url: 'https://ci', keys: 'https://ci/k'}\nmachines:",
			"identity provider ci is new: its tokens are accepted for workload identities (widens access)", "identity provider ci is removed, and its tokens are no longer accepted"},
		"another branch": {"heads/main", "heads/dev",
			`workload identity deploy accepts only tokens whose ref is "refs/heads/dev", was "refs/heads/main" (widens access)`,
			`workload identity deploy accepts only tokens whose ref is "refs/heads/main", was "refs/heads/dev" (widens access)`},
		"a subject": {"corp: b0b", "corp: none",
			`bob is no longer the subject "b0b" at corp; that subject can still log in with SSO and keeps the access of its groups (widens access)`,
			`bob is the subject "b0b" at corp (widens access)`},
		"auditors": {"auditors: [carol]", "auditors: [carol, corp:audit]", "every member of corp:audit becomes an auditor (widens access)",
			"members of corp:audit are no longer auditors"},
		"another group asks": {requesters, `["corp:dba", "corp:all", deploy]`, "members of corp:all can now request db-admin (widens access)",
			"members of corp:all can no longer request db-admin"},
		"a machine needs no approval": {inRole, inRole + "\n    active: [deploy]\n    trusts: [github]",
			"db-admin: a compromised github could obtain this role alone (widens access)",
			"db-admin: a compromised github could request it as workload identity deploy; someone else must still approve"},
		"trusts": {inRole, inRole + "\n    trusts: [corp]", "db-admin now trusts corp to grant it alone (widens access)",
			"db-admin no longer trusts corp to grant it alone"},
	} {
		old := ssoPolicyWith(t)
		changed := ssoPolicyWith(t, test.old, test.new)
		if got := Difference(old, changed); !slices.Contains(got, test.there) {
			t.Errorf("%s: %q", what, got)
		}
		if got := Difference(changed, old); !slices.Contains(got, test.back) {
			t.Errorf("%s, taken back: %q", what, got)
		}
	}
}

func TestPolicyDiffShowsSubjectAndHashOfProviderCA(t *testing.T) {
	with := withEveryField(t)
	without := withEveryField(t)
	corp := without.Issuers["corp"]
	corp.CA = ""
	without.Issuers["corp"] = corp
	got := Difference(&without, &with)
	if len(got) != 1 || !strings.HasPrefix(got[0], `identity provider corp has its TLS certificate verified against "CN=Corp Root" (sha256 `) ||
		!strings.HasSuffix(got[0], "was each machine's own root certificates"+widening) {
		t.Errorf("%q", got)
	}
}

func TestExplanationOfRoleSaysWhatACompromisedProviderCouldDo(t *testing.T) {
	const could = "a compromised corp could "
	for _, test := range []struct{ eligible, approvals, more, want string }{
		{"[alice]", approvers, "", ""},
		{"[alice]", "{count: 1, from: [bob]}", "sign_in: corp", could + "lock users out; it could neither request nor approve"},
		{"[alice]", approvers, "second_factor: {ask: sign-in}",
			could + "lock users out or fake their MFA; it could neither request nor approve"},
		{"[corp:b, corp:a]", approvers, "", could + "request it as any member of corp:a or any member of corp:b; someone else must still approve"},
		{"[alice]", "{count: 2, from: [bob, corp:leads]}", "", could + "give every approval; someone else must still request it"},
		{"[alice]", "[{count: 1, from: [corp:leads]}, " + approvers + "]", "",
			could + "give some of the approvals; someone else must request it and give the rest"},
		{"[corp:a]", "[{count: 1, from: [corp:leads]}, " + approvers + "]", "",
			could + "request it as any member of corp:a, and give some of the approvals; someone else must give the rest"},
		{"[corp:a]", "{count: 1, from: [corp:leads]}", "trusts: [corp]", could + "obtain this role alone"},
	} {
		doc := ssoPolicyWith(t, requesters, test.eligible, approvers, test.approvals, inRole, "    "+test.more,
			`QZ1H"]}`, `QZ1H"], subjects: {corp: a11ce}}`, inCorp, inCorp+"\n    second_factor: {amr: mfa}")
		if got := list(ExposureLines(doc, "db-admin", 0)); got != test.want {
			t.Errorf("%+v: %q", test, got)
		}
	}
}

func TestExplanationSaysWhySSOUserIsRefused(t *testing.T) {
	doc := withEveryField(t)
	now := time.Unix(int64(christmas), 0)
	zed := func(change func(*policy.SignIn)) *policy.SignIn {
		s := &policy.SignIn{Person: "zed@corp", Issuer: "corp", Groups: []policy.Name{"corp:dba"}, At: christmas, SecondFactor: true}
		change(s)
		return s
	}
	for what, test := range map[string]struct {
		person statement.Person
		signIn *policy.SignIn
		want   []string
	}{
		"a member": {"zed@corp", zed(func(*policy.SignIn) {}), nil},
		"in no group": {"zed@corp", zed(func(s *policy.SignIn) { s.Groups = nil }),
			[]string{"zed@corp is not eligible for directory"}},
		"by password": {"zed@corp", zed(func(s *policy.SignIn) { s.SecondFactor = false }),
			[]string{"zed@corp has not logged in with SSO and MFA"}},
		"long ago": {"zed@corp", zed(func(s *policy.SignIn) { s.At -= 3601 }), []string{"the SSO login of zed@corp is older than 1h"}},
		"by key alone": {"zoe", nil, []string{"zoe is not eligible for directory", "zoe has not logged in with SSO and MFA",
			"zoe has not logged in with SSO at corp"}},
	} {
		var got []string
		q := Query{Policy: doc.As(test.signIn), Name: "directory", Person: test.person, Now: now,
			FormatTime: func(t, _ statement.Time) string { return t.String() }}
		for _, rule := range q.Rules() {
			if rule.Stops != "" {
				got = append(got, rule.Stops)
			}
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("%s: %s", what, diff)
		}
	}
}
