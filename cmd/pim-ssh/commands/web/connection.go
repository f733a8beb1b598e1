package web

import (
	"context"
	"io"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// reopenAfter is the minimum time between attempts to reopen a failing connection.
const reopenAfter = 10 * time.Second

// keyboard is a lock that allows only one prompt in the terminal at a time. When the user answers yes, types a
// passphrase or touches their security key, that always applies to the last thing that the terminal showed.
type keyboard struct {
	sync.Mutex
	// makeSession authenticates to the brokers, so that pages can read from them. It may prompt for a passphrase or a
	// security key touch.
	makeSession        func() error
	hasStandingConsent bool // the browser may deny requests and cancel the user's own access without another prompt
}

// newKeyboard creates a keyboard. Its prompts use the long-lived ctx, and not the context of the HTTP request that
// caused them. A read from the terminal cannot be cancelled, so a prompt that was abandoned with its HTTP request would
// still swallow the next line that the user types.
func newKeyboard(ctx context.Context, env *cli.Env) *keyboard {
	return &keyboard{makeSession: func() error {
		c, err := env.With(env.Term).Offline()
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.API(ctx)
		return cli.Cause(err)
	}}
}

// connection lends a cli.Connection, which is not safe for concurrent use, to one caller at a time.
type connection struct {
	// This Env never prompts. Messages printed through it are collected in the "said" field below, instead of going to
	// the terminal.
	env      *cli.Env
	terminal *term.Terminal
	keyboard *keyboard
	said     transcript
	fleet    *cache[fleet] // the shared cache of verified hosts; if nil, this connection fetches and verifies the hosts itself

	turn     chan struct{} // a semaphore that guards the fields below
	c        *cli.Connection
	failed   bool
	renewing chan error // receives the result of makeSession; nil if no renewal is pending
	renewed  time.Time
}

// newConnection returns a connection that collects its warnings for the page instead of printing them.
func newConnection(env *cli.Env, k *keyboard) *connection {
	l := &connection{terminal: env.Term, keyboard: k, turn: make(chan struct{}, 1)}
	l.env = env.With(term.New(io.Discard, &l.said, term.Options{Quiet: true, NoInput: true}))
	l.env.NoInput = true
	return l
}

// use calls f with exclusive use of the connection, after fetching any new policy revisions. It returns the warnings
// that were printed during the call.
//
// After a failure, a later call reconnects. The failure may mean that our session with the brokers has expired, or that
// the user's ssh-agent has changed.
func (l *connection) use(ctx context.Context, f func(context.Context, *cli.Connection) error) (said []string, err error) {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}

	if err := l.renew(ctx); err != nil {
		return nil, err
	}
	if l.c == nil {
		if l.c, err = l.env.Offline(); err != nil {
			return l.said.take(), err
		}
	}

	if err = l.c.Update(ctx); err == nil {
		_, err = l.c.API(ctx)
	}
	if err == nil {
		err = f(l.withFleet(ctx), l.c)
	}

	err = cli.Cause(err)
	l.failed = err != nil && broker.KindOf(err) != broker.Missing && broker.KindOf(err) != broker.Unavailable
	return l.said.take(), err
}

func (l *connection) withFleet(ctx context.Context) context.Context {
	if l.fleet == nil {
		return ctx
	}
	// Bypass the cache of hosts if its last read set a refresh period of 0. That happens if there are too few hosts to
	// be worth caching, or if the read failed.
	if last, _ := l.fleet.state(); !last.began.IsZero() && last.period == 0 {
		return ctx
	}
	return reader.WithHostList(ctx, func(ctx context.Context) (reader.HostList, error) {
		f, err := l.fleet.get(ctx, l.c)
		return f.HostList, err
	})
}

// renew authenticates to the brokers again after a failure, and discards the failed connection. Authenticating may
// prompt for a passphrase, so renew does nothing while another prompt is using the terminal.
func (l *connection) renew(ctx context.Context) error {
	if l.renewing == nil {
		if !l.failed || l.env.Now().Sub(l.renewed) < reopenAfter || !l.keyboard.TryLock() {
			return nil
		}
		result := make(chan error, 1)
		l.renewing = result
		go func() {
			err := l.keyboard.makeSession()
			l.keyboard.Unlock()
			result <- err
		}()
	}

	select {
	case <-ctx.Done():
		return broker.Refusef(broker.Unavailable, "", "pim-ssh web may be waiting in its terminal for your "+
			"passphrase or a touch of your security key")
	case err := <-l.renewing:
		l.renewing = nil
		l.renewed = l.env.Now()
		if err == nil && l.c != nil {
			l.c.Close()
			l.c = nil
		}
		return err
	}
}

// transcript keeps what a terminal printed.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (t *transcript) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(p)
}

// take returns the lines so far, and forgets them.
func (t *transcript) take() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.text.Reset()
	return linesOf(t.text.String())
}

func (t *transcript) lines() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return linesOf(t.text.String())
}

func linesOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}
