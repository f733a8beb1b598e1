package event

import (
	"pim-ssh/broker/policy"
)

// ProviderKeysChanged records that the leader fetched an identity provider's keys and found that they had changed.
// Nobody else can verify this, so only brokers use these keys, and hosts fetch their own. It needs rules 6.
type ProviderKeysChanged struct {
	Header `json:",embed"`
	Set    policy.KeySet `json:"set"` // sorted; 1 to idtoken.MaxKeys
}
