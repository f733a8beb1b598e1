package transport

import (
	"strings"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/statement"
)

// Seat is one member of raft's configuration.
type Seat struct {
	Name  statement.BrokerName
	Disk  statement.Disk // empty for a founding broker
	Votes bool
}

// ID returns the member's raft server ID. IDs are never reused, because disk IDs are unique.
func (s Seat) ID() raft.ServerID {
	if s.Disk == "" {
		return raft.ServerID(s.Name)
	}
	return raft.ServerID(string(s.Name) + "/" + string(s.Disk))
}

// SeatOf parses a raft server ID.
func SeatOf(id raft.ServerID) Seat {
	name, disk, _ := strings.Cut(string(id), "/")
	return Seat{Name: statement.BrokerName(name), Disk: statement.Disk(disk)}
}

// SeatsOf returns the members in the newest configuration that raft knows, committed or not.
func SeatsOf(r *raft.Raft) []Seat {
	if r == nil {
		return nil
	}
	var seats []Seat
	for _, server := range r.GetConfiguration().Configuration().Servers {
		seat := SeatOf(server.ID)
		seat.Votes = server.Suffrage == raft.Voter
		seats = append(seats, seat)
	}
	return seats
}
