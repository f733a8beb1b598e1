package server

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
)

func (s *testBroker) newJoinCode() invite.Line {
	s.t.Helper()
	line, err := invite.New(invite.User, s.address, s.deployment.Chain.Ref().Hash, brokertest.Now()+3600)
	s.must(err)
	return line
}

func (s *testBroker) joinCodeWithLetter(letter string) invite.Line {
	s.t.Helper()
	line := s.newJoinCode()
	s.must(s.clientOf("dave").PutLetter(s.t.Context(), line, []byte(letter)))
	return line
}

func TestHolderOfJoinCodeCanFetchPolicyAndJoinMessageAndReplyOnce(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	ctx := t.Context()
	s.revise(func(*policy.Document) {})
	if address, err := s.clientOf("dave").ReadyAddress(ctx); err != nil || address != s.address {
		t.Fatalf("got %q, %v", address, err)
	}
	largest := strings.Repeat("x", invite.MaxMessage)
	line := s.joinCodeWithLetter(largest)
	pinned := s.deployment.Chain.Ref()
	s.revise(func(*policy.Document) {})
	events := s.events()

	chain, err := api.FetchHistory(ctx, line, func(uint64) {})
	if err != nil || chain.Ref() != pinned {
		t.Fatalf("got %v, %v", chain.Ref(), err)
	}
	receiver := s.client(api.Config{Policy: chain.Current()})
	if mail, err := receiver.ReadMailbox(ctx, line); err != nil || string(mail.Letter) != largest || mail.Reply != nil {
		t.Fatalf("got %d bytes, reply %q, %v", len(mail.Letter), mail.Reply, err)
	}
	if err := receiver.Reply(ctx, line, []byte(largest+"x")); broker.KindOf(err) != broker.Invalid {
		t.Errorf("an oversized reply: %v", err)
	}
	s.must(receiver.Reply(ctx, line, []byte("first")))
	s.must(receiver.Reply(ctx, line, []byte("first")))
	if err := receiver.Reply(ctx, line, []byte("second")); broker.KindOf(err) != broker.Conflict {
		t.Errorf("a second reply: %v", err)
	}
	s.must(s.clientOf("dave").PutLetter(ctx, line, []byte("done")))
	if mail, err := receiver.ReadMailbox(ctx, line); err != nil || string(mail.Letter) != "done" || string(mail.Reply) != "first" {
		t.Errorf("got %q, %v", mail, err)
	}
	if _, err := receiver.ReadMailbox(ctx, s.newJoinCode()); broker.KindOf(err) != broker.Missing {
		t.Errorf("another line: %v", err)
	}
	if s.events() != events {
		t.Error("the mailbox reached the audit log")
	}
}

func TestJoinCodePointingAtAnotherDeploymentIsRefused(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	other := newTestBroker(t, nil, nil)
	line := s.newJoinCode()
	line.Address = other.address
	if _, err := api.FetchHistory(t.Context(), line, func(uint64) {}); broker.KindOf(err) != broker.Denied {
		t.Errorf("its policy: %v", err)
	}
	if _, err := s.clientOf("").ReadMailbox(t.Context(), line); !api.IsWrongBroker(err) {
		t.Errorf("its mailbox: %v", err)
	}
}

func TestJoinMessageIsStoredOnlyIfSignatureCoversTheRequestBody(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	line := s.newJoinCode()
	path := fmt.Sprintf("/v1/mailboxes/%s?expires=%d", line.Mailbox(), line.Expires)
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPut, path, bytes.NewReader([]byte(`"AAAA"`)))
	headers, err := s.reader("dave").Sign(http.MethodPut, path)
	s.must(err)
	request.Header = headers
	answer := httptest.NewRecorder()
	s.server.ServeHTTP(answer, request)
	if !strings.Contains(answer.Body.String(), "a different API call") {
		t.Errorf("got %d %s", answer.Code, answer.Body)
	}
}
