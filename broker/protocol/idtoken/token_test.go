package idtoken_test

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

func unsigned(claims string) string {
	encode := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	return encode(`{"alg":"ES256"}`) + "." + encode(claims) + ".AAAA"
}

func TestClaimsAreFoundByTheirPath(t *testing.T) {
	token, err := idtoken.Parse(unsigned(`{"a.b":"whole","a":{"b":"inner","c":[1,"x",{}]},"https://sts.example/":{"id":true},
		"big":12345678901234567890,"none":null,"at":1.7e9,"late":1e18,"text":"1700000000"}`))
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"a.b": "whole", "https://sts.example/.id": "true", "a.c": "", "a": "",
		"big": "12345678901234567890", "none": "", "none.x": "", "A.B": "", "a_b": ""} {
		if got := token.Text(path); got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
	if got := token.Texts("a.c"); !slices.Equal(got, []string{"1", "x", ""}) || token.Texts("missing") != nil {
		t.Errorf("the list is %q", got)
	}
	if token.Time("at") != 1700000000 || token.Time("late") != 0 || token.Time("text") != 0 {
		t.Error(token.Time("at"), token.Time("late"), token.Time("text"))
	}
}

func TestTimeClaimThatIsOutOfRangeIsReadAsZero(t *testing.T) {
	for text, want := range map[string]statement.Time{"-5": 0, "0.5": 0, "1": 1, "1e11": 1e11, "100000000001": 0} {
		if got := (idtoken.Claims{"at": []byte(text)}).Time("at"); got != want {
			t.Errorf("%s is %d, want %d", text, got, want)
		}
	}
}

func TestMalformedTokensAreRefused(t *testing.T) {
	for token, want := range map[string]string{
		unsigned(`{"sub":"a","sub":"b"}`):         "duplicate",
		unsigned(`[]`):                            "its claims",
		"a.b":                                     "not a signed JWT",
		"eyJhbGciOiJIUzI1NiJ9.e30.AAAA":           `its algorithm is "HS256"`,
		strings.Repeat("a", statement.MaxToken):   "not a signed JWT",
		strings.Repeat("a", statement.MaxToken+1): "the limit is 16384; configure the identity provider to send fewer groups",
	} {
		if _, err := idtoken.Parse(token); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v; want %s", token, err, want)
		}
	}
}

func TestVerifySkipsKeysWhoseIDDiffersFromToken(t *testing.T) {
	p := brokertest.NewProvider(t, "corp")
	token, err := idtoken.Parse(p.Token(brokertest.Claims{"sub": "zoe"}))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		keys []idtoken.Key
		want error
	}{
		"the key has no ID":          {[]idtoken.Key{{Public: p.Key.Public}}, nil},
		"the key has another ID":     {[]idtoken.Key{{ID: "other", Public: p.Key.Public}}, idtoken.ErrNoKey},
		"a damaged key comes before": {[]idtoken.Key{{Public: "damaged"}, p.Key}, nil},
	} {
		if _, err := token.Verify(c.keys); err != c.want {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func FuzzToken(f *testing.F) {
	p := brokertest.NewProvider(f, "corp")
	f.Add(p.Token(brokertest.Claims{"sub": "zoe"}), "sub")
	f.Add(unsigned(`{"a":{"b":[1]}}`), "a.b")
	f.Fuzz(func(t *testing.T, compact, path string) {
		token, err := idtoken.Parse(compact)
		if err != nil {
			return
		}
		if !token.Has(path) && (token.Text(path) != "" || token.Texts(path) != nil || token.Time(path) != 0) {
			t.Errorf("%q is missing, and has a value", path)
		}
		if _, err := token.Verify([]idtoken.Key{p.Key}); err == nil && (len(token.Claims) != 1 || token.Text("sub") != "zoe") {
			t.Errorf("the provider never signed %v", token.Claims)
		}
	})
}

func TestTokenWithInvalidUnicodeIsFlaggedButItsClaimsAreStillRead(t *testing.T) {
	for name, isInvalid := range map[string]bool{"Zoë": false, `\ud83d`: true} {
		token, err := idtoken.Parse(unsigned(`{"name":"` + name + `","roles":{"dba":{"1":"x"},"web":false,"ops":{}}}`))
		if err != nil || token.HasInvalidText != isInvalid || !slices.Equal(token.Keys("roles"), []string{"dba"}) {
			t.Errorf("%s: %+v: %v", name, token, err)
		}
	}
}

func TestEmptyTokenFailsVerification(t *testing.T) {
	var token idtoken.Token
	keys := []idtoken.Key{brokertest.NewProvider(t, "corp").Key}
	if _, err := token.Verify(keys); err != idtoken.ErrNoKey {
		t.Errorf("got %v", err)
	}
}
