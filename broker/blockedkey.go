package broker

import "pim-ssh/broker/statement"

// BlockedKey is a key that brokers refuse, whatever the policy says.
type BlockedKey struct {
	Key statement.Key    `json:"key"`
	Of  statement.Person `json:"of"`
	By  statement.Person `json:"by"`
	At  statement.Time   `json:"at"`
	Why string           `json:"why"`
}
