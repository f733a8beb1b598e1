package policyfile

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/protocol/idtoken"
)

// This file reads, writes and describes an issuer's keys and certificates.

// issuerKeys reads either the URL of a JSON Web Key Set or an inline list of keys.
func (r *reader) issuerKeys(n *node) (address string, keys []idtoken.Key) {
	if n.Is(yamlfile.Text) {
		return n.Text, nil
	}
	return "", r.items(n, "keys", "JSON Web Keys, or the URL of the identity provider's keys", r.webKey)
}

// webKey reads one JSON Web Key. The provider's JSON is valid YAML, so it can be pasted unchanged.
func (r *reader) webKey(n *node) idtoken.Key {
	before := r.Problems()
	members := map[string]string{}
	r.eachKey(n, "each key of an identity provider", func(e yamlfile.Pair) {
		switch e.Key {
		case "kty", "kid", "use", "crv", "x", "y", "n", "e":
			members[e.Key] = r.typed(e.Value, e.Key)
		case "d", "k":
			r.ReportAt(e.At, "this is a private key and must stay secret: use the public key that the identity "+
				"provider publishes")
		}
	})
	if r.Problems() > before {
		return idtoken.Key{}
	}

	var key idtoken.Key
	data, err := json.Marshal(members)
	if err == nil {
		key, err = idtoken.ParseWebKey(data)
	}
	if err != nil {
		r.Report(n, "this is not a JSON Web Key that can sign tokens: %v", err)
	}
	return key
}

// webKey formats a key as a JSON Web Key. The key must come from a document that passes Check.
func (s style) webKey(key idtoken.Key) string {
	var members map[string]string
	public, _ := key.Parse()
	data, _ := jose.JSONWebKey{Key: public, KeyID: key.ID}.MarshalJSON()
	_ = json.Unmarshal(data, &members) // cannot fail: all members of a public key are strings
	return flowMap(s, members)
}

func describeWebKey(key idtoken.Key) string {
	der, err := base64.StdEncoding.DecodeString(key.Public)
	if err != nil {
		der = []byte(key.Public)
	}
	return fmt.Sprintf("%q (%s)", key.ID, fingerprint(der))
}

// fingerprint returns the hash of DER bytes as sha256sum prints it.
func fingerprint(der []byte) string { return fmt.Sprintf("sha256 %x", sha256.Sum256(der)) }

// certificates reads PEM certificates and encodes them again, so that differences in whitespace or surrounding text do
// not change the policy.
func (r *reader) certificates(n *node) string {
	if n.Kind != yamlfile.Block {
		if _, is := r.text(n, "ca"); !is {
			return ""
		}
	}

	certificates, err := parseCertificates(n.Text)
	if err != nil {
		r.Report(n, "%v", err)
	}

	var encoded []byte
	for _, c := range certificates {
		encoded = append(encoded, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return string(encoded)
}

func parseCertificates(text string) ([]*x509.Certificate, error) {
	if strings.Contains(text, "PRIVATE KEY") {
		return nil, errors.New("ca contains a private key, but every user can read the policy: keep only the certificates")
	}

	var certificates []*x509.Certificate
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d of ca is damaged: %w", len(certificates)+1, err)
		}
		certificates = append(certificates, c)
	}

	if len(certificates) == 0 || len(certificates) != strings.Count(text, "-----BEGIN") {
		return nil, errors.New("ca must be complete PEM certificates: write ca: | and paste the file's content below " +
			"it, indented")
	}
	return certificates, nil
}

// describeCA describes the CA certificates that are trusted for TLS connections to an identity provider.
func describeCA(ca string) string {
	certificates, err := parseCertificates(ca)
	switch {
	case ca == "":
		return "each machine's own root certificates"
	case err != nil:
		return "a text with " + fingerprint([]byte(ca))
	}
	names := map[string]bool{}
	for _, c := range certificates {
		names[fmt.Sprintf("%q (%s)", c.Subject, fingerprint(c.Raw))] = true
	}
	return list(lists.SortedKeys(names))
}
