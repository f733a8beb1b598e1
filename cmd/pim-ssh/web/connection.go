package web

import (
	"context"
	"io"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/reader"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// reopenAfter is the minimum time between attempts to reopen a failing connection.
const reopenAfter = 10 * time.Second

// keyboard serialises prompts in the terminal, so that a yes, a passphrase or a touch always applies to what the
// terminal showed last.
type keyboard struct {
	sync.Mutex
	makeSession        func() error // opens a read session; may ask for a passphrase or a touch
	hasStandingConsent bool         // the browser may deny requests and cancel the user's own access without another prompt
}

// newKeyboard returns a keyboard whose prompts use ctx, and so outlive the HTTP request that caused them. Giving up on
// a prompt sooner would not stop its read of the terminal, which would swallow the user's next line of input.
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
	env      *cli.Env // writes its output to the transcript in the field "said", and never prompts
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

// use updates the policy, calls f, and returns the lines that were printed meanwhile. After a failure, a later call
// reopens the connection, because the read session may have expired or the ssh-agent may have changed.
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
	if last, _ := l.fleet.state(); !last.began.IsZero() && last.period == 0 { // the fleet is too small to cache, or could not be read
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
