package server

import (
	"fmt"
	"sync"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// encodedPolicies caches encoded policies, which are large and may be sent to ten thousand slow readers at once.
type encodedPolicies struct {
	mu    sync.Mutex // guards texts
	texts map[string][]byte
}

const maxEncodedPolicies = 16

// policyForm turns a revision that may be packed into the form that a reader understands.
type policyForm func(statement.Proof) statement.Proof

func asItIs(p statement.Proof) statement.Proof { return p }

// policy is a policy's proof in JSON.
func (s *encodedPolicies) policy(proof statement.Proof) ([]byte, error) {
	return s.cached(cacheKey(proof), func() ([]byte, error) {
		return json.Marshal(proof, json.Deterministic(true))
	})
}

// frame is a frame in JSON, as one line.
func (s *encodedPolicies) frame(frame api.Frame) ([]byte, error) {
	line := func() ([]byte, error) {
		line, err := json.Marshal(frame)
		return append(line, '\n'), err
	}
	at := "from the start"
	if frame.Index != nil {
		at = fmt.Sprint(*frame.Index)
	}
	switch {
	case frame.Policy != nil:
		return s.cached(cacheKey(*frame.Policy)+" "+at, line)
	case frame.Announced != nil:
		return s.cached("announced "+cacheKey(*frame.Announced)+" "+at, line)
	}
	return line()
}

// cacheKey names a proof with its signatures. The payload's hash is not enough: stewards may sign the payload that
// custodians announced, and only their signatures make it count at once.
func cacheKey(proof statement.Proof) string {
	key := proof.Hash().String()
	for _, signature := range proof.Signatures {
		key += " " + statement.HashOf(signature).String()
	}
	return key
}

func (s *encodedPolicies) cached(key string, encode func() ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.texts[key]; known != nil {
		return known, nil
	}
	text, err := encode()
	if err != nil {
		return nil, err
	}
	if s.texts == nil || len(s.texts) >= maxEncodedPolicies {
		s.texts = map[string][]byte{}
	}
	s.texts[key] = text
	return text, nil
}
