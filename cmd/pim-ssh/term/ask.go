package term

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	xterm "golang.org/x/term"
)

// ErrNoInput means that a prompt was needed, but there is no terminal or --no-input is set.
var ErrNoInput = errors.New("cannot prompt for input without a terminal")

// ErrNoChoice means that the user picked nothing from a list.
var ErrNoChoice = errors.New("nothing was chosen")

// Confirm shows the card on /dev/tty, asks the question there and reports whether the answer was y or yes. Anything
// else, an end of input included, is no. When the context ends first, its cause is returned.
func (t *Terminal) Confirm(ctx context.Context, c Card, question string) (bool, error) {
	answer, err := t.ask(ctx, t.promptText(c)+escapeMessage(question)+" [y/N] ", readLine)
	if err != nil {
		return false, err
	}
	switch strings.ToLower(strings.TrimSpace(answer)) {
	case "y", "yes":
		return true, nil
	}
	return false, nil
}

// ConfirmByDefault is Confirm for a question whose safe answer is yes. Only n, no or the end of input declines.
func (t *Terminal) ConfirmByDefault(ctx context.Context, c Card, question string) (bool, error) {
	answer, err := t.ask(ctx, t.promptText(c)+escapeMessage(question)+" [Y/n] ", readLine)
	word := strings.ToLower(strings.TrimSpace(answer))
	return err == nil && answer != "" && word != "n" && word != "no", err
}

// Ask asks on /dev/tty for one line and returns it without the blanks around it.
func (t *Terminal) Ask(ctx context.Context, prompt string) (string, error) {
	answer, err := t.ask(ctx, escapeMessage(prompt)+": ", readLine)
	return strings.TrimSpace(answer), err
}

// Choose shows numbered choices on /dev/tty, and returns the index of the one that the user picks. An empty answer is
// ErrNoChoice.
func (t *Terminal) Choose(ctx context.Context, question string, choices []string) (int, error) {
	var list strings.Builder
	for i, choice := range choices {
		fmt.Fprintf(&list, "%3d  %s\n", i+1, Brief(choice, cmp.Or(t.opt.MessageColumns, unknownColumns)-5))
	}

	for {
		answer, err := t.ask(ctx, fmt.Sprintf("%s%s [1-%d] ", &list, escapeMessage(question), len(choices)), readLine)
		answer = strings.TrimSpace(answer)
		if err != nil || answer == "" {
			return 0, cmp.Or(err, ErrNoChoice)
		}
		if n, err := strconv.Atoi(answer); err == nil && n >= 1 && n <= len(choices) {
			return n - 1, nil
		}
		list.Reset()
	}
}

// Passphrase asks on /dev/tty without echo.
func (t *Terminal) Passphrase(ctx context.Context, prompt string) ([]byte, error) {
	answer, err := t.ask(ctx, escapeMessage(prompt)+": ", readHidden)
	return []byte(answer), err
}

// HasTTY reports whether this process has a terminal to ask on, wherever its input and output go.
func HasTTY() bool {
	tty, err := os.Open(ttyInput)
	if err == nil {
		tty.Close()
	}
	return err == nil
}

func (t *Terminal) ask(ctx context.Context, prompt string, read func(*os.File) (string, error)) (string, error) {
	if t.opt.NoInput {
		return "", ErrNoInput
	}

	t.clearProgress()
	tty, err := os.OpenFile(ttyInput, os.O_RDWR, 0)
	if err != nil {
		return "", fmt.Errorf("%w (%s)", ErrNoInput, err)
	}
	defer tty.Close()
	if state, err := xterm.GetState(int(tty.Fd())); err == nil {
		defer xterm.Restore(int(tty.Fd()), state)
	}

	question := strings.LastIndex(prompt, "\n") + 1 // wrap only the last line; a card or list above it is already laid out
	if err := writeTTY(prompt[:question] + Wrap(prompt[question:], t.opt.WrapMessages, continuation)); err != nil {
		return "", err
	}

	type answered struct {
		text string
		err  error
	}
	// A terminal read cannot be cancelled, so this goroutine may run until the process exits.
	answers := make(chan answered, 1)
	go func() {
		text, err := read(tty)
		answers <- answered{text, err}
	}()

	select {
	case a := <-answers:
		return a.text, a.err
	case <-ctx.Done():
		writeTTY("\n")
		return "", context.Cause(ctx)
	}
}

func readLine(tty *os.File) (string, error) {
	line, err := bufio.NewReader(tty).ReadString('\n')
	if errors.Is(err, io.EOF) {
		return line, nil
	}
	return line, err
}

func readHidden(tty *os.File) (string, error) {
	secret, err := xterm.ReadPassword(int(tty.Fd()))
	writeTTY("\n")
	return string(secret), err
}

func writeTTY(text string) error {
	tty, err := os.OpenFile(ttyOutput, os.O_RDWR, 0) // Go only detects a Windows console that is open for reading too
	if err != nil {
		return fmt.Errorf("%w (%s)", ErrNoInput, err)
	}
	defer tty.Close()
	_, err = io.WriteString(tty, text)
	return err
}

// IsTerminal reports whether a file is a terminal.
func IsTerminal(file *os.File) bool { return xterm.IsTerminal(int(file.Fd())) }

// Columns returns the terminal width of file, or 0 if it is not a terminal. COLUMNS overrides the width.
func Columns(file *os.File, getenv func(string) string) int {
	if !IsTerminal(file) {
		return 0
	}
	return cmp.Or(Width(file, getenv), unknownColumns)
}

// Width is like Columns, but also returns 0 for a terminal that reports no width.
func Width(file *os.File, getenv func(string) string) int {
	if columns, _ := strconv.Atoi(getenv("COLUMNS")); columns > 0 && IsTerminal(file) {
		return columns
	}
	columns, _, _ := xterm.GetSize(int(file.Fd())) // 0 after an error
	return columns
}

// unknownColumns is assumed for a terminal that reports no width, such as a serial console.
const unknownColumns = 80
