package api

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// ReadLife is how many seconds a signed read request is valid.
const ReadLife = 60

// Reader signs a user's read requests. Session is nil if Signer is one of the user's own keys. Otherwise it is the
// signed session message that authorises Signer's key.
type Reader struct {
	Person     statement.Person
	Deployment statement.Hash
	Policy     func() statement.PolicyRef // the newest revision that the user has verified
	Signer     ssh.Signer
	Session    *statement.Proof
	Now        func() statement.Time
	Random     io.Reader

	// Once the clock reaches r.Until, requests are signed by r.After instead, if that is not nil. This lets a
	// long-running command continue after its session has expired.
	After *Reader
	Until statement.Time
}

// Sign returns the headers that authenticate one request for pathAndQuery with an empty body.
func (r *Reader) Sign(method, pathAndQuery string) (http.Header, error) {
	return r.sign(method, pathAndQuery, nil)
}

func (r *Reader) sign(method, pathAndQuery string, body []byte) (http.Header, error) {
	if r.After != nil && r.Now() >= r.Until {
		return r.After.sign(method, pathAndQuery, body)
	}

	nonce := make([]byte, 16)
	if _, err := io.ReadFull(r.Random, nonce); err != nil {
		return nil, fmt.Errorf("cannot generate a nonce: %w", err)
	}

	now := r.Now()
	read := statement.Read{
		V: statement.Version, Kind: statement.KindRead, Deployment: r.Deployment, Policy: r.Policy(),
		Person: r.Person,
		Nonce:  hex.EncodeToString(nonce), Created: now, NotAfter: now + ReadLife,
		Method: method, PathAndQuery: pathAndQuery, BodySHA256: sha256.Sum256(body),
	}
	proof, err := statement.Sign(read, r.Signer)
	if err != nil {
		return nil, fmt.Errorf("cannot sign the request to read %s: %w", pathAndQuery, err)
	}

	headers := http.Header{}
	if err := setProof(headers, HeaderProof, proof); err != nil {
		return nil, err
	}
	if r.Session == nil {
		return headers, nil
	}
	return headers, setProof(headers, HeaderSession, *r.Session)
}

func setProof(headers http.Header, name string, proof statement.Proof) error {
	encoded, err := json.Marshal(proof)
	if err != nil {
		return fmt.Errorf("cannot encode the header %s: %w", name, err)
	}
	headers.Set(name, base64.StdEncoding.EncodeToString(encoded))
	return nil
}
