package web

import (
	"context"
	"io"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// reopenAfter is how long a connection is kept although it fails.
const reopenAfter = 10 * time.Second

// connection lends a cli.Connection, which is not safe for concurrent use, to one caller at a time.
type connection struct {
	env      *cli.Env // prints into said
	terminal *term.Terminal
	said     transcript

	turn     chan struct{} // whoever has put something in may use the fields below
	c        *cli.Connection
	openedAt time.Time
	failed   bool
}

// newConnection returns one whose warnings are for the page alone.
func newConnection(env *cli.Env) *connection {
	l := &connection{terminal: env.Term, turn: make(chan struct{}, 1)}
	l.env = env.With(term.New(io.Discard, &l.said, term.Options{Quiet: true, NoInput: env.NoInput}))
	return l
}

// use calls f, and returns the lines that were printed meanwhile. After a failure it opens the connection anew, as the
// next command would: a session for reads may have ended, or the ssh-agent may be another.
func (l *connection) use(ctx context.Context, f func(*cli.Connection) error) (said []string, err error) {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if l.c == nil || l.failed && l.env.Now().Sub(l.openedAt) >= reopenAfter {
		if err := l.open(ctx); err != nil {
			return l.said.take(), cli.Cause(err)
		}
	}
	err = cli.Cause(f(l.c))
	l.failed = err != nil && broker.KindOf(err) != broker.Missing && broker.KindOf(err) != broker.Unavailable
	return l.said.take(), err
}

// open first makes the session for reads with the real terminal, which says when that needs a touch.
func (l *connection) open(ctx context.Context) error {
	l.openedAt = l.env.Now()
	first, err := l.env.With(l.terminal).Offline()
	if err != nil {
		return err
	}
	defer first.Close()
	if _, err := first.API(ctx); err != nil {
		return err
	}
	fresh, err := l.env.Offline()
	if err != nil {
		return err
	}
	if l.c != nil {
		l.c.Close()
	}
	l.c = fresh
	return nil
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
	lines := t.lines()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text.Reset()
	return lines
}

func (t *transcript) lines() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.FieldsFunc(t.text.String(), func(r rune) bool { return r == '\n' })
}
