package event

import (
	"pim-ssh/broker/statement"
)

// DiskFilling: a broker expects its disk to be full soon. This is the leader's word. From rules 6 on.
type DiskFilling struct {
	Header `json:",embed"`
	Room   `json:",embed"`
}

// Room says for how many days a broker's disk has room.
type Room struct {
	Broker statement.BrokerName `json:"broker"`
	Days   uint16               `json:"days"`
}
