package server

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestFullQueueOfBatchedReportsDoesNotDelayOtherMessages(t *testing.T) {
	t.Parallel()
	s := newTestBroker(t, nil, nil)
	grant := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	signer, err := ssh.NewSignerFromSigner(s.hosts["db1"])
	s.must(err)
	head := s.deployment.Head(statement.KindReport, "")
	head.Host = "db1"
	proof, err := statement.Sign(brokertest.Batch(statement.Report{Head: head, Sequence: 1, What: statement.CommandRan,
		Grant: string(grant), Service: "sudo", Account: "postgres", At: brokertest.Now(), Command: "id"}), signer)
	s.must(err)
	body, err := json.Marshal(proof)
	s.must(err)
	post := func() int {
		w := httptest.NewRecorder()
		s.server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/statements", bytes.NewReader(body)))
		return w.Code
	}

	endTurn, err := s.server.batches.awaitTurn(t.Context(), batchBytesAtOnce)
	s.must(err)
	if status := post(); status != http.StatusServiceUnavailable {
		t.Errorf("a batch behind the largest: %d", status)
	}
	for range maxOpenBatches {
		s.server.batches.open.All <- struct{}{}
	}
	s.mustSubmit(s.endOf("bob", grant, statement.Revoke))
	s.submitReport("web1", statement.Report{What: statement.GrantEnded, Grant: string(grant)})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.server.openBatch(httptest.NewRequestWithContext(ended, http.MethodPost, "/v1/statements", nil)); err == nil {
		t.Error("one batch too many is open")
	}
	<-s.server.batches.open.All
	s.server.batches.ahead.Add(1) // a statement whose hook hangs
	endTurn()
	if post() != http.StatusOK || len(s.server.batches.open.All) != maxOpenBatches-1 {
		t.Error("the batch is not taken when it comes again, or keeps its slot")
	}
}

// Every batch looks like one, and no text makes another report look so.
func FuzzLooksLikeBatch(f *testing.F) {
	f.Add(`,"what":"batch",`)
	f.Add(`{"payload":"`)
	f.Fuzz(func(t *testing.T, text string) {
		looksLikeBatch([]byte(text))
		r := statement.Report{Head: statement.Head{Host: statement.HostName(strings.Repeat("h", 253)),
			Nonce: brokertest.Nonce(), Created: 1, NotAfter: 1}, Sequence: 1 << 53, What: statement.CommandRan, At: 1,
			Command: strings.ToValidUTF8(text[:min(len(text), statement.MaxCommand)], "")}
		alone, _ := json.Marshal(brokertest.Unsigned(r))
		batch, _ := json.Marshal(brokertest.Unsigned(brokertest.Batch(r)))
		if looksLikeBatch(alone) || !looksLikeBatch(batch) {
			t.Errorf("alone: %t, in a batch: %t", looksLikeBatch(alone), looksLikeBatch(batch))
		}
	})
}
