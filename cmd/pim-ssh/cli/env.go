package cli

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/cmd/pim-ssh/term"
)

// Env is what a command works with: everything outside the program that it depends on, the flags that every command
// takes, and the terminal.
type Env struct {
	Stdout, Stderr *os.File // without a Stdout, results are dropped
	Getenv         func(string) string
	Now            func() time.Time
	Random         io.Reader
	UID            int
	Windows        bool   // this is Windows; Getenv is then a WindowsEnvironment
	OtherHome      bool   // on Windows: the variable HOME, which is ~ in ssh's Include, is not the person's profile
	HostAgent      string // socket of the pim-hostd on this machine, for pim-ssh sudo
	LookupHost     func(ctx context.Context, name string) (addresses []string, err error)

	// Dial tries an address that is about to be signed.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// SignIn does what pim-ssh login does, for a command that finds that it needs a sign-in. It may be nil.
	SignIn func(ctx context.Context, c *Connection, need client.SignInNeed) error

	Format  Format
	Quiet   bool
	Verbose bool
	NoInput bool
	Archive string // --archive

	Profile   string // --profile, or else PIM_SSH_PROFILE; "" if neither is set
	StateHome string // replaces XDG_STATE_HOME, to look at a deployment that was joined with another one

	SigningKey string // --key, as keys.Finder names it

	Term    *term.Terminal
	Results program.Output // Stdout, for Term and help texts

	Command string // the words that were typed, such as "policy sign"
	Subject string // its first argument

	client *client.Client // of the command's last connection
}

// OpenTerminal makes the terminal, with what the flags say so far.
func (e *Env) OpenTerminal() {
	e.Results.To = e.Stdout
	if e.Stdout == nil {
		e.Results.To = io.Discard
	}
	options := term.Options{Quiet: e.Quiet, NoInput: e.NoInput, Colour: term.Colour(term.IsTerminal(e.Stderr), e.Getenv),
		Verbose: e.Verbose, MessageColumns: term.Columns(e.Stderr, e.Getenv), WrapMessages: term.Width(e.Stderr, e.Getenv),
		ShowProgress: term.IsTerminal(e.Stderr) && e.Getenv("TERM") != "dumb"}
	if !e.JSON() {
		options.Columns = term.Columns(e.Stdout, e.Getenv)
		options.WrapResults = term.Width(e.Stdout, e.Getenv)
		options.ColourResults = term.Colour(options.Columns > 0, e.Getenv)
	}
	e.Term = term.New(&e.Results, e.Stderr, options)
	e.Term.Rewrite = e.InProfile
	e.Term.LocalTimes = e.localTimes
}

// With returns the same environment with another terminal, and text as its format. Another goroutine may use it.
func (e *Env) With(t *term.Terminal) *Env {
	if t != e.Term {
		t.Rewrite = e.InProfile
	}
	return &Env{Stdout: e.Stdout, Stderr: e.Stderr, Getenv: e.Getenv, Now: e.Now, Random: e.Random, UID: e.UID,
		Windows: e.Windows, OtherHome: e.OtherHome, HostAgent: e.HostAgent, LookupHost: e.LookupHost, SignIn: e.SignIn,
		Dial: e.Dial, NoInput: e.NoInput, SigningKey: e.SigningKey, Profile: e.Profile, Term: t, Command: e.Command}
}

// OnlyWarnings returns the environment for a step whose results the caller reports in its own words.
func (e *Env) OnlyWarnings() *Env {
	return e.With(term.New(io.Discard, e.Stderr, term.Options{Quiet: true, NoInput: e.NoInput}))
}

// JSON reports whether results are printed as JSON.
func (e *Env) JSON() bool { return e.Format == JSON }

// MayAsk reports whether a command may ask for a missing argument. A script that captures its output gets an error.
func (e *Env) MayAsk() bool {
	return !e.NoInput && e.Term.Columns() > 0 && term.IsTerminal(e.Stderr) && term.HasTTY()
}

// Clock returns the present in whole seconds, as statements carry it.
func (e *Env) Clock() statement.Time { return statement.TimeOf(e.Now()) }

// Confirm shows what will be signed, and asks whether to sign and file it. No is an error.
func (e *Env) Confirm(ctx context.Context, card term.Card) error {
	return e.Agree(ctx, card, false, "sign and submit it?", Invalid("", "nothing was signed"))
}

// Agree shows a card, and asks unless the answer is already yes. It returns ifNo if the user declines.
func (e *Env) Agree(ctx context.Context, card term.Card, yes bool, question string, ifNo error) error {
	if yes {
		e.Term.StderrCard(card)
		return nil
	}
	agreed, err := e.Term.Confirm(ctx, card, question)
	if err == nil && !agreed {
		return ifNo
	}
	return err
}

// Consent shows the person what is about to be signed, with a question. It returns nil if they agree.
type Consent func(ctx context.Context, card term.Card, question string) error

// Exec replaces this program by another, so that signals, terminal and exit code are those of the other.
func Exec(name, hint string, args []string) error {
	path, err := exec.LookPath(name)
	if err != nil {
		return Invalid(hint, "cannot find the program %s: %v", name, err)
	}
	return fmt.Errorf("starting %s: %w", path, replaceProcess(path, append([]string{name}, args...)))
}
