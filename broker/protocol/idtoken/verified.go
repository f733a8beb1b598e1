package idtoken

import "sync"

// maxVerifiedBytes limits the total length of the tokens in the cache.
const maxVerifiedBytes = 2 << 20

// verifiedTokens caches tokens whose signature was valid, by their exact text. Every message of an SSO session carries
// the same token, and brokers check it again with each later message about the same grant. Verify still requires the
// signing key to be among its arguments, so the cache never changes a result.
type verifiedTokens struct {
	mu     sync.Mutex // guards tokens and bytes
	tokens map[string]Token
	bytes  int
}

var verified verifiedTokens

func (v *verifiedTokens) get(compact string) (Token, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	t, found := v.tokens[compact]
	return t, found
}

// put adds a token to the cache. If the cache is full, it is emptied first.
func (v *verifiedTokens) put(t Token) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.tokens == nil || v.bytes+len(t.compact) > maxVerifiedBytes {
		v.tokens = map[string]Token{}
		v.bytes = 0
	}
	v.tokens[t.compact] = t
	v.bytes += len(t.compact)
}
