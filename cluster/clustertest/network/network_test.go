package network

import (
	"context"
	"errors"
	"io"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// pair connects b1 to b2, and returns both ends of the connection.
func pair(t *testing.T, w *Network) (one, two *Endpoint) {
	t.Helper()
	d := w.Listen("b2")
	one, err := w.Dial(t.Context(), "b1", "b2")
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := d.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return one, accepted.(*Endpoint)
}

func send(t *testing.T, s *Endpoint, words string) {
	t.Helper()
	if _, err := s.Write([]byte(words)); err != nil {
		t.Fatal(err)
	}
}

// receive returns the result of one read, or "" if no data arrives within a second.
func receive(t *testing.T, s *Endpoint) string {
	t.Helper()
	if err := s.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	p := make([]byte, 100)
	n, err := s.Read(p)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return string(p[:n])
}

func TestSimulatedNetworkModelsPartitionsFreezesAndCrashes(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *Network, *Endpoint, *Endpoint){
		"what is said arrives, in order": func(t *testing.T, _ *Network, one, two *Endpoint) {
			send(t, one, "a")
			send(t, one, "b")
			if got := receive(t, two) + receive(t, two); got != "ab" {
				t.Errorf("heard %q", got)
			}
		},
		"a way that is cut holds what is said until it is healed, the other way goes on": func(t *testing.T, w *Network,
			one, two *Endpoint) {
			w.Set("b1", "b2", LinkState{Cut: true})
			send(t, one, "a")
			send(t, two, "z")
			if got := receive(t, two); got != "" {
				t.Errorf("heard %q through a cut", got)
			}
			if got := receive(t, one); got != "z" {
				t.Errorf("heard %q the other way", got)
			}
			w.Set("b1", "b2", LinkState{})
			if got := receive(t, two); got != "a" {
				t.Errorf("heard %q once it was healed", got)
			}
		},
		"who is frozen neither hears nor speaks": func(t *testing.T, w *Network, one, two *Endpoint) {
			send(t, one, "a")
			w.Freeze("b2", true)
			if got := receive(t, two); got != "" {
				t.Errorf("heard %q", got)
			}
			if err := two.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
				t.Fatal(err)
			}
			if _, err := two.Write([]byte("z")); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("it spoke: %v", err)
			}
			w.Freeze("b2", false)
			if got := receive(t, two); got != "a" {
				t.Errorf("heard %q later", got)
			}
		},
		"a killed process's connections end, a dead machine's say nothing": func(t *testing.T, w *Network, _,
			two *Endpoint) {
			three, _ := pair(t, w)
			w.Disconnect("b1", false)
			if _, err := two.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("after a kill: %v", err)
			}
			if _, err := three.Write([]byte("x")); err == nil {
				t.Error("the dead speak")
			}
			five, six := pair(t, w)
			w.Disconnect("b1", true)
			send(t, five, "never")
			if got := receive(t, six); got != "" {
				t.Errorf("a machine without power said %q", got)
			}
		},
		"a listener behind a cut link cannot be reached": func(t *testing.T, w *Network, _, _ *Endpoint) {
			w.Set("b2", "b1", LinkState{Cut: true})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := w.Dial(ctx, "b1", "b2"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v", err)
			}
		},
		"what is lost comes late": func(t *testing.T, w *Network, one, two *Endpoint) {
			w.Set("b1", "b2", LinkState{Loss: 0.9})
			begin := time.Now()
			for range 5 {
				if _, err := one.Write([]byte("a")); err != nil {
					return // it broke, which is the other way
				}
			}
			if err := two.SetReadDeadline(time.Time{}); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(two, make([]byte, 5)); err != nil || time.Since(begin) < resend {
				t.Errorf("%v after %s", err, time.Since(begin))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := NewNetwork(1)
				one, two := pair(t, w)
				test(t, w, one, two)
				w.CloseAll()
			})
		})
	}
}
