package storage

import (
	"io"
	"os"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestApprovedCommandIsRememberedAsRunUntilItsRequestIsDeleted(t *testing.T) {
	s := newEnrolled(t, brokertest.New(t, nil), io.Discard)
	request := statement.HashOf([]byte("a request"))
	stem := broker.StemOf(request)

	must(t, os.WriteFile(s.Path(commandDir), nil, 0o600))
	if isFirst, err := s.MarkCommandTaken(stem); isFirst || err == nil {
		t.Errorf("without a place for the mark: %v, %v", isFirst, err)
	}
	must(t, os.Remove(s.Path(commandDir)))

	if isFirst, err := s.MarkCommandTaken(stem); !isFirst || err != nil {
		t.Errorf("the first time: %v, %v", isFirst, err)
	}
	s = openAgentDir(t, s.dir)
	loadAgentDir(t, s)
	if isFirst, err := s.MarkCommandTaken(stem); isFirst || err != nil {
		t.Errorf("after a restart: %v, %v", isFirst, err)
	}

	s.DropRequests([]statement.Hash{request})
	if left, err := os.ReadDir(s.Path(commandDir)); len(left) > 0 || err != nil {
		t.Errorf("after the request was dropped: %v, %v", left, err)
	}
}
