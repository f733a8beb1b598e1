package idtoken

import (
	"strings"
	"testing"
)

func TestCacheOfVerifiedTokensIsEmptiedOnlyWhenItIsFull(t *testing.T) {
	var cache verifiedTokens
	cache.put(Token{compact: strings.Repeat("a", maxVerifiedBytes-1)})
	cache.put(Token{compact: "b"})
	if len(cache.tokens) != 2 {
		t.Errorf("at its limit, the cache has %d tokens, want 2", len(cache.tokens))
	}

	cache.put(Token{compact: "c"})
	if len(cache.tokens) != 1 {
		t.Errorf("past its limit, the cache has %d tokens, want 1", len(cache.tokens))
	}
}
