package requests

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/mask"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

const otherInputHint = "for other data, copy it to the host, and request a command that checks its hash; see " +
	"/usr/share/doc/pim-ssh/packaging/doc/integrate/scripts.md"

var privateKeyStart = text.LazyRegexp(`-----BEGIN [A-Z0-9 ]*PRIVATE KEY|AGE-SECRET-KEY-|PuTTY-User-Key-File-`)

// readCommand returns what approvers will sign, except for the account.
func readCommand(line, inputFile string, isNotSecret bool) (c statement.Command, err error) {
	c.Text = line
	if err := statement.CheckCommandText(line); err != nil {
		return c, cli.Usage("put it in a script, and run that with: --input FILE -- sh -se", "approvers must be able to read the command, and %v", err)
	}
	if inputFile != "" {
		if c.Input, err = readInput(inputFile); err != nil {
			return c, err
		}
	}

	for number, line := range strings.Split(c.Text+"\n"+c.Input, "\n") {
		if !isNotSecret && (mask.Secrets(line) != line || privateKeyStart().MatchString(line)) {
			where := "the command"
			if number > 0 {
				where = fmt.Sprintf("line %d of the input", number)
			}
			return c, cli.Usage("keep secrets in files on the host; if this is none, add --not-secret",
				"%s seems to have a secret, which would stay in the audit log", where)
		}
	}
	return c, nil
}

func readInput(path string) (string, error) {
	var data []byte
	var err error
	if path == "-" {
		data, err = bounded.Read(os.Stdin, statement.MaxCommandInput)
	} else {
		data, err = bounded.ReadFileUpTo(path, statement.MaxCommandInput)
	}

	switch unreadable := statement.CheckCommandInput(string(data)); {
	case errors.Is(err, bounded.ErrTooLarge):
		return "", cli.Usage(otherInputHint, "the input is larger than 16 KiB")
	case err != nil:
		return "", cli.Usage("check the path after --input", "cannot read the input: %v", err)
	case len(data) == 0: // usually the program that was to write it has failed
		return "", cli.Usage("leave out --input if the command needs none", "the input is empty")
	case unreadable != nil:
		return "", cli.Usage("remove that, and save it as UTF-8 with Unix line endings; "+otherInputHint, "approvers must be able to read the input, and %v", unreadable)
	}
	return string(data), nil
}
