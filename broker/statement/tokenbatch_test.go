package statement_test

import (
	"encoding/json/v2"
	"fmt"
	"slices"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// signBatch returns the tokens of db0, db1 and so on, and their one signature.
func signBatch(t testing.TB, size int, namespace statement.Kind) ([]statement.HostToken, [][]byte) {
	t.Helper()
	tokens := make([]statement.HostToken, size)
	for i := range tokens {
		tokens[i] = token()
		tokens[i].Name = statement.HostName(fmt.Sprint("db", i))
	}
	root, err := statement.BatchTokens(tokens)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := statement.SignPayload(namespace, root[:], signtest.SecurityEd25519("alice"))
	if err != nil {
		t.Fatal(err)
	}
	return tokens, signed.Signatures
}

func tokenProof(t testing.TB, token statement.HostToken, signatures [][]byte) statement.Proof {
	t.Helper()
	payload, err := json.Marshal(token, json.Deterministic(true))
	if err != nil {
		t.Fatal(err)
	}
	return statement.Proof{Payload: payload, Signatures: signatures}
}

func TestHostTokensSignedInOneBatchEachShowThatTheSignerUsedMFA(t *testing.T) {
	for size := 2; size <= 17; size++ {
		tokens, signatures := signBatch(t, size, "host-token-batch")
		for _, token := range tokens {
			opened, err := statement.Open(tokenProof(t, token, signatures))
			if err != nil || !opened.Signers[0].Verified {
				t.Errorf("%s of %d: %+v, %v", token.Name, size, opened.Signers, err)
			}
		}
	}
}

func TestTamperedBatchSignedHostTokenIsRefused(t *testing.T) {
	type tok = statement.HostToken
	tokens, signatures := signBatch(t, 5, "host-token-batch")
	for name, change := range map[string]func(*tok){
		"a neighbour's name": func(k *tok) { k.Name = "db1" },
		"other labels":       func(k *tok) { k.Labels = map[string]string{"tier": "web"} },
		"another address":    func(k *tok) { k.Addresses = []string{"db1"} },
		"another key":        func(k *tok) { k.Key = signtest.Public(signtest.Ed25519("other")) },
		"a later expiry":     func(k *tok) { k.Expires++ },
		"another revision":   func(k *tok) { k.Policy.Revision++ },
		"no path":            func(k *tok) { k.Batch = nil },
		"a shorter path":     func(k *tok) { k.Batch = k.Batch[1:] },
		"a longer path":      func(k *tok) { k.Batch = append(slices.Clone(k.Batch), statement.Hash{}) },
		"a neighbour's path": func(k *tok) { k.Batch = tokens[1].Batch },
	} {
		changed := tokens[0]
		change(&changed)
		if _, err := statement.Open(tokenProof(t, changed, signatures)); err == nil {
			t.Errorf("a token with %s is accepted", name)
		}
	}
}

func TestHostTokenBatchRequiresItsOwnSignatureNamespace(t *testing.T) {
	tokens, signatures := signBatch(t, 2, statement.KindHostToken)
	if _, err := statement.Open(tokenProof(t, tokens[0], signatures)); err == nil {
		t.Error("a root that was signed as a token is accepted")
	}
}

// Brokers know a used token by the hash of its payload, so no second payload may fit the signature.
func FuzzTokenBatch(f *testing.F) {
	tokens, signatures := signBatch(f, 5, "host-token-batch")
	isSigned := map[string]bool{}
	for _, token := range tokens {
		payload := tokenProof(f, token, signatures).Payload
		isSigned[string(payload)] = true
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		_, err := statement.Open(statement.Proof{Payload: payload, Signatures: signatures})
		if (err == nil) != isSigned[string(payload)] {
			t.Errorf("%q: %v", payload, err)
		}
	})
}

// Every invalid token would otherwise have the same leaf, the hash of an empty payload.
func TestAnInvalidTokenIsNotSignedInABatch(t *testing.T) {
	for invalid := range 2 {
		tokens := []statement.HostToken{token(), token()}
		tokens[invalid].Name = ""
		if _, err := statement.BatchTokens(tokens); err == nil {
			t.Errorf("token %d has no name, but the batch has a root", invalid)
		}
	}

	tokens, _ := signBatch(t, 2, "host-token-batch")
	tokens[0].Name = ""
	if _, _, err := statement.SignedBytes(tokens[0], nil); err == nil {
		t.Error("a token without a name has bytes to sign")
	}
}
