package idtoken

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// webKey holds only the fields of a JSON Web Key that we need. Other fields, such as x5c and x5t, are deliberately
// ignored, because providers often publish malformed values for them.
type webKey struct {
	Type  string `json:"kty"`
	ID    string `json:"kid"`
	Use   string `json:"use"`
	Curve string `json:"crv"`
	N     string `json:"n"`
	E     string `json:"e"`
	X     string `json:"x"`
	Y     string `json:"y"`
	D     string `json:"d"`
}

// toBase64URL converts the padded or standard base64 that some providers publish.
var toBase64URL = strings.NewReplacer("+", "-", "/", "_", "=", "")

// ParseWebKey reads one JSON Web Key that may sign tokens.
func ParseWebKey(data []byte) (Key, error) {
	var key webKey
	err := json.Unmarshal(data, &key)
	switch {
	case err != nil:
		return Key{}, err
	case key.Use != "" && key.Use != "sig":
		return Key{}, fmt.Errorf("its use is %.20q, not sig", key.Use)
	case key.D != "":
		return Key{}, errors.New("its private half is published, so anyone can sign with it")
	}

	for _, number := range []*string{&key.N, &key.E, &key.X, &key.Y} {
		*number = toBase64URL.Replace(*number)
	}
	data, _ = json.Marshal(key, json.OmitZeroStructFields(true)) // cannot fail, because the strings were just decoded
	var jwk jose.JSONWebKey
	if err := jwk.UnmarshalJSON(data); err != nil {
		return Key{}, err
	}
	return KeyOf(jwk.KeyID, jwk.Key)
}
