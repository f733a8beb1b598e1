package issuer_test

import (
	"crypto/rsa"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api/issuer"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement/signtest"
)

func TestParseKeySetValidatesOnlyJWKFieldsThatItUses(t *testing.T) {
	type members = map[string]any
	public := signtest.RSA(2048).PublicKey().(ssh.CryptoPublicKey).CryptoPublicKey().(*rsa.PublicKey)
	want, err := idtoken.KeyOf("k1", public)
	if err != nil {
		t.Fatal(err)
	}
	modulus := public.N.Bytes()
	for name, c := range map[string]struct {
		more    members
		refusal string
	}{
		"an empty x5c":          {members{"x5c": []string{""}}, ""},
		"a padded x5t":          {members{"x5t": "2ZQpJ3UpbjAYXYGaXEJl8lV0TOI="}, ""},
		"an x5u that is no URL": {members{"x5u": "::", "alg": 256, "d": nil}, ""},
		// https://github.com/MicahParks/jwkset/issues/55
		"a PEM key in x5c": {members{"x5c": []string{"LS0tLS1CRUdJTiBQVUJMSUM"}}, ""},
		// https://github.com/coreos/go-oidc/issues/422
		"a padded modulus": {members{"n": base64.URLEncoding.EncodeToString(modulus)}, ""},
		// https://github.com/coreos/go-oidc/issues/91
		"a modulus in standard base64": {members{"n": base64.RawStdEncoding.EncodeToString(modulus)}, ""},
		// https://github.com/cloudfoundry/uaa/issues/449
		"a modulus with a leading zero": {members{"n": base64.RawURLEncoding.EncodeToString(append([]byte{0}, modulus...))}, ""},

		"a short modulus":   {members{"n": base64.RawURLEncoding.EncodeToString(modulus[:128])}, "2048 to 8192 bits"},
		"no modulus":        {members{"n": nil}, "missing n/e"},
		"a numeric key ID":  {members{"kid": 1}, "kid"},
		"a private key":     {members{"d": "AQAB"}, "private half"},
		"an encryption key": {members{"use": "enc"}, "not sig"},
	} {
		key := members{"kty": "RSA", "kid": "k1", "e": "AQAB", "n": base64.RawURLEncoding.EncodeToString(modulus)}
		maps.Copy(key, c.more)
		data, err := json.Marshal(members{"keys": []members{key}})
		if err != nil {
			t.Fatal(err)
		}
		got, err := issuer.ParseKeySet(data)
		if (c.refusal == "" && !slices.Equal(got, []idtoken.Key{want})) ||
			(c.refusal != "" && (!errors.Is(err, issuer.ErrNoUsableKey) || !strings.Contains(err.Error(), c.refusal))) {
			t.Errorf("%s: got %d keys and %v", name, len(got), err)
		}
	}
}
