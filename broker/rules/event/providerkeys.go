package event

import (
	"pim-ssh/broker/policy"
)

// ProviderKeysChanged records that the leader fetched an identity provider's keys and found that they had changed.
// Nobody else can verify this, so only brokers use these keys, and hosts fetch their own. This event needs rules version 6.
type ProviderKeysChanged struct {
	Header `json:",embed"`
	Set    policy.KeySet `json:"set"` // between 1 and idtoken.MaxKeys keys, sorted
}
