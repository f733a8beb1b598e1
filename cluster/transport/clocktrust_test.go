package transport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/statement"
)

func TestLeadersClockIsRecheckedWhenItJumps(t *testing.T) {
	const right statement.Time = 1_800_000_000
	clocks := NewClocks(func() statement.Time { return right - 3600 },
		func() []Seat { return []Seat{{Name: "b2", Votes: true}} },
		func(context.Context, statement.BrokerName) (Status, error) { return Status{Now: right}, nil },
		slog.New(slog.DiscardHandler))
	stores := func(at statement.Time) bool {
		sent := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1, Data: fmt.Appendf(nil, `{"at":%q}`, at)}}}
		if ahead, _ := clocks.check("b1", sent); ahead != 0 {
			clocks.compare(t.Context(), "b1", ahead)
		}
		_, err := clocks.check("b1", sent)
		return err == nil
	}
	if !stores(right) {
		t.Error("a follower whose clock is behind does not follow")
	}
	if stores(right.Add(statement.Day)) {
		t.Error("it stores a time that is ahead of the others' clocks")
	}
}

func TestSpoofedMessageDoesNotDisableClockCheck(t *testing.T) {
	const now statement.Time = 1_800_000_000
	log := slog.New(slog.DiscardHandler)
	transport := &Transport{
		clocks:    NewClocks(func() statement.Time { return now }, nil, nil, log),
		admission: &Admission{log: log, lastLogged: map[string]time.Time{}},
	}
	sent := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1, Data: fmt.Appendf(nil, `{"at":%q}`, now.Add(statement.Day))}}}
	conn, _ := net.Pipe()

	if transport.admit("b1", raft.RPC{Command: sent, RespChan: make(chan raft.RPCResponse, 1)}, conn) {
		t.Fatal("a message without its sender's name was admitted")
	}
	if ahead, _ := transport.clocks.check("b1", sent); ahead == 0 {
		t.Error("the next timestamp from the future is not compared with the other clocks")
	}
}
