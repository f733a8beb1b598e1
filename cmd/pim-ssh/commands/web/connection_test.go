package web

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/cmd/pim-ssh/cli"
)

func TestSessionRenewalPromptsOnceAndNeverDuringAnotherPrompt(t *testing.T) {
	var asked atomic.Int32
	answer := make(chan error, 1)
	k := &keyboard{makeSession: func() error {
		asked.Add(1)
		return <-answer
	}}
	l := newConnection(&cli.Env{Now: time.Now}, k)
	l.failed = true
	givenUp, cancel := context.WithCancel(t.Context())
	cancel()

	k.Lock() // a form waits for its yes
	if err := l.renew(givenUp); err != nil {
		t.Fatalf("beside a form's question: %v", err)
	}
	k.Unlock()

	for range 3 {
		if err := l.renew(givenUp); err == nil || !strings.Contains(err.Error(), "passphrase or a touch") {
			t.Fatalf("while nobody answers: %v", err)
		}
	}
	if k.TryLock() {
		t.Fatal("a form could ask meanwhile")
	}
	wrong := errors.New("wrong passphrase")
	answer <- wrong
	if err := l.renew(t.Context()); err != wrong || asked.Load() != 1 || !k.TryLock() {
		t.Errorf("after the answer: %v, asked %d times", err, asked.Load())
	}
}
