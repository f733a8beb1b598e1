package server

import (
	"encoding/json/v2"
	"fmt"
	"sync"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

// encodedPolicies caches encoded policies, which are large and may be sent to ten thousand slow readers at once.
type encodedPolicies struct {
	mu    sync.Mutex // guards the fields below
	texts map[string][]byte
	size  int
}

// maxEncoded is the size limit of the cache, in bytes. It is enough for the whole policy history, unless that history
// is unusually large (see Chain.IsLong).
const maxEncoded = 10 << 20

// policy returns a signed policy revision as JSON. To expand a revision that is stored as a delta, pass its chain as
// "unpack". With the zero Chain, the revision is encoded as it is.
func (s *encodedPolicies) policy(proof statement.Proof, unpack policy.Chain) ([]byte, error) {
	return s.cached(cacheKey(proof)+unpack.Deployment().String(), func() ([]byte, error) {
		return json.Marshal(unpack.Whole(proof), json.Deterministic(true))
	})
}

// frame returns a stream frame as one line of JSON.
func (s *encodedPolicies) frame(frame watch.Frame) ([]byte, error) {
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

// cacheKey returns the cache key for a signed policy revision. The key includes the signatures, because copies of a
// revision with different signers are not interchangeable. A copy that custodians signed takes effect after a delay,
// whereas a copy that stewards signed can take effect immediately.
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
	if s.texts == nil || s.size > maxEncoded {
		s.size = 0
		s.texts = map[string][]byte{}
	}
	s.texts[key] = text
	s.size += len(text)
	return text, nil
}
