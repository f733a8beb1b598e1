// Package protocol is the protocol by which pim-record hands a recording to the agent, with both its ends.
//
// A recorder connects and says Hello. The agent accepts or stops it. Then the recorder sends events, and keeps each
// until the agent acknowledges it. If the connection breaks, the recorder connects again with the same Hello.ID and
// sends what the agent lacks. Every message has the form of a recording.Event.
//
// Nothing here gives access, and the agent believes nothing that a recorder says of itself: the kernel says in which
// session it is. Read protocol.go first,
// then receiver.go for the agent and sender.go for recorders.
package protocol
