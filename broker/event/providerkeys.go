package event

import (
	"pim-ssh/broker/policy"
)

// ProviderKeysChanged: the leader fetched the keys of an identity provider, and found others than before. It is the
// leader's word, so only brokers decide by it: hosts fetch their own. From rules 6 on.
type ProviderKeysChanged struct {
	Header `json:",embed"`
	Set    policy.KeySet `json:"set"` // sorted; 1 to idtoken.MaxKeys
}
