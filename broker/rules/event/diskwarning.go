package event

import (
	"pim-ssh/broker/statement"
)

// DiskFilling records that a broker expects its disk to be full soon, as reported by the leader. It needs rules version
// 6.
type DiskFilling struct {
	Header `json:",embed"`
	Room   `json:",embed"`
}

// Room is the number of days until a broker's disk is expected to be full.
type Room struct {
	Broker statement.BrokerName `json:"broker"`
	Days   uint16               `json:"days"`
}
