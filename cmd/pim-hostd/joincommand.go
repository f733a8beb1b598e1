package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/storage"
)

var joinCommand = program.Command{
	Name: "join", SuggestFor: []string{"register", "add"},
	Usage: []string{"CODE [--enforce] [--replace] [--yes] [--key-type TYPE] [--json | -o FORMAT]"},
	Args:  []string{"CODE"},
	Short: "set up this host with a join code from pim-ssh host add",
	Long: `Check this machine, write host.yaml, enrol it, and start the agent. CODE is the join code from "pim-ssh host add".
		It contains a secret; give - to read it from standard input instead.

		Without --enforce, the host is in observe mode, and only logs what it would refuse. It enforces only if the
		policy has a break-glass custodian. If the command is interrupted, run it again and it continues.

		To reach the brokers through an HTTP proxy, set PIM_SSH_PROXY=http://HOST:PORT. It is saved in host.yaml.`,
	Example: "pim-hostd join CODE --enforce\n\n# Keep the join code out of ps and the shell history\npim-hostd join - < code.txt",
	Setup: func(flags *flag.FlagSet) program.Action {
		var asJSON bool
		enforces := flags.Bool("enforce", false, "require grants at once, instead of observing first")
		replaces := flags.Bool("replace", false, "replace this machine's enrolment, as on a clone")
		var keyType statement.KeyType
		flags.Var(&keyType, "key-type", keyTypeUsage)
		yes := flags.Bool("yes", false, yesUsage)
		formatFlags(flags, &asJSON)
		return func(ctx context.Context, args []string) error {
			pasted := bytes.NewBufferString(args[0])
			line, err := invite.Read(args[0], io.TeeReader(os.Stdin, pasted))
			if err == nil {
				err = line.Check(invite.Host, 0)
			}
			if err != nil {
				return err
			}

			results := stdout
			// Joining runs the code of `pim-hostd check`, `observe` and `enforce`. Send their output to stderr, so that
			// stdout has only the result of join.
			stdout = &program.Output{To: os.Stderr}
			isBrief = true
			result, err := joinHere(ctx, line, keyType, *enforces, *replaces, *yes)
			stdout = results
			isBrief = false
			if err != nil {
				return err
			}

			if strings.Contains(pasted.String(), "--enforce") && !enforce.Enforcing() {
				fmt.Fprintln(os.Stderr, "warning: the pasted --enforce was ignored, so this host only observes\n  try: sudo pim-hostd enforce")
			}
			return result.print(asJSON)
		}
	},
}

// joined is what join prints with --json.
type joined struct {
	Name     statement.HostName `json:"name"`
	Labels   map[string]string  `json:"labels"`
	Identity statement.Key      `json:"identity"`
	Mode     string             `json:"mode"` // the host's mode, as pim-hostd doctor prints it
	Next     string             `json:"next"`

	IsWaiting bool `json:"waiting,omitzero"` // the host keeps its old identity until its sessions have ended
}

func (j joined) print(asJSON bool) error {
	if asJSON {
		return printJSON(j)
	}
	what := "%s has joined with the identity %s; next"
	if j.IsWaiting {
		what = "%s will switch to the identity %s once no session under a grant is open, including yours; to check that"
	}
	fmt.Fprintf(os.Stderr, "\n"+what+", on your own computer, run:\n", j.Name, j.Identity.Fingerprint())
	_, err := fmt.Fprintln(stdout, j.Next)
	return err
}

// checkBeforeJoining prints any problems that keep this machine from enforcing. They are an error only if mustPass is
// set.
func checkBeforeJoining(ctx context.Context, mustPass bool) error {
	if enforce.Enforcing() {
		return nil
	}
	v := doctor.Assess(ctx, hostState(), tryEnforce(ctx, checkTrialFlag))
	for _, f := range v.Findings {
		printFinding(stdout, f)
	}
	if mustPass && !v.CanEnforce {
		return broker.Refusef(broker.Denied, "fix them and repeat this command, or leave out --enforce to observe first",
			"this machine cannot enforce grants because of the problems above; nothing was changed")
	}
	return nil
}

// awaitContact waits until the agent has heard from a broker, and so has the current policy.
func awaitContact(ctx context.Context, agentDir *storage.AgentDir) error {
	ctx, cancel := context.WithTimeout(ctx, contactLimit)
	defer cancel()
	for !agentDir.Has(storage.ContactFile) {
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return broker.Refusef(broker.Unavailable, "pim-hostd doctor; then repeat this command",
				"this host is enrolled, but its agent has not reached a broker")
		}
	}
	return nil
}
