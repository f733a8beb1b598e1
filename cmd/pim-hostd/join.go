package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/join"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system/sshd"
	"pim-ssh/pam/system/sshd/hostkeys"
)

var joinCommand = program.Command{
	Name: "join", SuggestFor: []string{"register", "add"},
	Usage: []string{"LINE [--enforce] [--key-type TYPE] [--json | -o FORMAT]"},
	Args:  []string{"LINE"},
	Short: "set up this host with a line from pim-ssh host add",
	Long: `Check this machine, write host.yaml, enrol it, and start the agent. LINE is what "pim-ssh host add" printed.
		It contains a secret; give - to read it from standard input instead.

		Without --enforce, the host is in observe mode, and only logs what it would refuse. It enforces only if the
		policy has a break-glass custodian. If the command is interrupted, run it again and it continues.`,
	Example: "pim-hostd join LINE --enforce\n\n# Keep the line out of ps and the shell history\npim-hostd join - < line.txt",
	Setup: func(flags *flag.FlagSet) program.Action {
		var asJSON bool
		enforces := flags.Bool("enforce", false, "require grants at once, instead of observing first")
		keyTypeName := flags.String("key-type", "", keyTypeUsage)
		flags.Bool("yes", false, "has no effect, because join asks no questions")
		formatFlags(flags, &asJSON)
		return func(ctx context.Context, args []string) error {
			line, err := invite.Read(args[0], os.Stdin)
			if err == nil {
				err = line.Check(invite.Host, 0)
			}
			var keyType statement.KeyType
			if err := cmp.Or(err, keyType.Set(cmp.Or(*keyTypeName, "ed25519"))); err != nil {
				return err
			}
			result, err := joinQuietly(ctx, line, keyType, *enforces)
			if err != nil {
				return err
			}
			return result.print(asJSON)
		}
	},
}

// How long join waits.
const (
	joinLimit    = 10 * time.Minute // for the network and the brokers, with a pool's line
	contactLimit = time.Minute      // for the agent to reach a broker
)

// joined is what join prints with --json.
type joined struct {
	Name     statement.HostName `json:"name"`
	Labels   map[string]string  `json:"labels"`
	Identity statement.Key      `json:"identity"`
	Mode     string             `json:"mode"` // as doctor names it
	Next     string             `json:"next"`
}

func (j joined) print(asJSON bool) error {
	if asJSON {
		return json.NewEncoder(stdout).Encode(j)
	}
	fmt.Fprintf(os.Stderr, "\n%s has joined with the identity %s; next, on your own computer, run:\n", j.Name,
		j.Identity.Fingerprint())
	_, err := fmt.Fprintln(stdout, j.Next)
	return err
}

// joinQuietly sends what check, observe and enforce print to stderr, so that stdout has only the result of join.
func joinQuietly(ctx context.Context, line invite.Line, keyType statement.KeyType, enforces bool) (joined, error) {
	results := stdout
	stdout = &program.Output{To: os.Stderr}
	defer func() { stdout = results }()
	return joinHere(ctx, line, keyType, enforces)
}

func joinHere(ctx context.Context, line invite.Line, keyType statement.KeyType, enforces bool) (joined, error) {
	if os.Geteuid() != 0 {
		return joined{}, fmt.Errorf("join must run as root: %w", fs.ErrPermission)
	}
	if err := systemctl(ctx, "start", "pim-uplink.socket"); err != nil {
		return joined{}, fmt.Errorf("join requires systemd and the package %s: %w", platform.Packages.Host, err)
	}
	lock, err := enforce.Lock(enrolLock)
	if err != nil {
		return joined{}, err
	}
	defer lock.Close()
	m, err := joiningMachine(keyType)
	if err != nil {
		return joined{}, err
	}
	if err := enrolWithLine(ctx, m, line, enforces); err != nil {
		return joined{}, err
	}
	if err := awaitContact(ctx, m.Spool); err != nil {
		return joined{}, err
	}
	chain, host, err := m.Spool.Policy()
	if err != nil {
		return joined{}, err
	}
	held, err := m.Spool.LoadEnrolment()
	if err != nil {
		return joined{}, err
	}
	identity, err := storage.PublicKey(held.Identity)
	if err != nil {
		return joined{}, err
	}
	fmt.Fprintf(stdout, "enrolled as %s%s\n", host.Name, labels(host.Labels))
	if hostname, err := os.Hostname(); err == nil && line.Kind == invite.Host {
		fmt.Fprint(stdout, otherNameWarning(host.Name, hostname))
	}
	hasWayBack := chain.Current().Breakglass != nil
	if err := withLock(ctx, func(ctx context.Context) error { return setMode(ctx, enforces, hasWayBack) }); err != nil {
		return joined{}, err
	}
	mode := "observing"
	if enforce.Enforcing() {
		mode = "enforcing"
	}
	return joined{host.Name, host.Labels, identity, mode, invite.SSHCommand(chain.Current(), host.Name, host.Labels)}, nil
}

func joiningMachine(keyType statement.KeyType) (*join.Machine, error) {
	config, err := readConfig(configFile)
	if err != nil {
		return nil, err
	}
	m := &join.Machine{Uplink: uplink, Broker: config.Broker, KeyType: keyType, Random: random, Log: program.NewLog(),
		HostKeys: (&hostkeys.Reader{Server: sshd.Server{SSH: platform.SSH}}).Read, Clock: clock.Clock{Wall: time.Now, After: time.After}}
	if m.Spool, err = openSpool(m.Log); err != nil {
		return nil, err
	}
	m.ID, err = machineID()
	return m, err
}

// enrolWithLine does everything up to starting the agent.
func enrolWithLine(ctx context.Context, m *join.Machine, line invite.Line, enforces bool) error {
	ctx, cancel := context.WithTimeout(ctx, joinLimit)
	defer cancel()
	in, err := m.Fetch(ctx, line)
	if err != nil {
		return err
	}
	// A pool's machine enrols even if it cannot enforce, because otherwise no operator would see it.
	if err := checkBeforeJoining(ctx, enforces && in.Pool == ""); err != nil {
		return err
	}
	if err := writeJoinConfig(configFile, in, m.KeyType); err != nil {
		return err
	}
	if in.Pool != "" {
		return joinPool(ctx, in)
	}
	if err := m.Enrol(ctx, in); err != nil {
		return err
	}
	return startAgent(ctx, !m.Spool.Has(storage.EnrolledFile))
}

// checkBeforeJoining prints why this machine cannot enforce, if that is so.
func checkBeforeJoining(ctx context.Context, mustPass bool) error {
	if enforce.Enforcing() {
		return nil
	}
	v := doctor.Judge(ctx, hostState(), tryEnforce(ctx, checkTrialFlag))
	var problems strings.Builder
	for _, f := range v.Findings {
		printFinding(&problems, f)
	}
	fmt.Fprint(stdout, problems.String())
	if mustPass && !v.CanEnforce {
		return broker.Refusef(broker.Denied, "fix them and repeat this command, or leave out --enforce to observe first",
			"this machine cannot enforce grants because of the problems above; nothing was changed")
	}
	return nil
}

// joinPool enrols as enrol --pool does, and leaves the renewal of the host's token to that command's timer.
func joinPool(ctx context.Context, in join.Invitation) error {
	chain, key, err := in.PoolFiles()
	if err != nil {
		return err
	}
	for _, file := range []struct{ path, content string }{
		{poolEnforcedFile, ""}, // join sets the mode, so the timer must not
		{poolChainFile, string(chain)}, {poolKeyFile, string(key)},
	} {
		if err := enforce.WriteFile(file.path, file.content, 0o600); err != nil {
			return err
		}
	}
	m, err := poolMachine()
	if err != nil {
		return err
	}
	m.Start = func(ctx context.Context) error { return startAgent(ctx, true) }
	if err := m.Enrol(ctx, in.ChangesKey); err != nil {
		return err
	}
	if err := startAgent(ctx, false); err != nil {
		return err
	}
	return systemctl(ctx, "enable", "--now", "--no-block", "pim-hostd-pool.timer")
}

// startAgent starts the agent, now and at boot. An agent that is running needs a restart to read a new enrolment.
func startAgent(ctx context.Context, restart bool) error {
	verb := "start"
	if restart {
		verb = "restart"
	}
	return errors.Join(systemctl(ctx, "enable", "pim-hostd.socket", "pim-hostd.service"),
		systemctl(ctx, verb, "pim-hostd.service"))
}

// awaitContact waits until the agent has heard from a broker, and so has the current policy.
func awaitContact(ctx context.Context, spool *storage.Spool) error {
	ctx, cancel := context.WithTimeout(ctx, contactLimit)
	defer cancel()
	for !spool.Has(storage.ContactFile) {
		select {
		case <-ctx.Done():
			return broker.Refusef(broker.Unavailable, "pim-hostd doctor; then repeat this command",
				"this host is enrolled, but its agent has not reached a broker")
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}

// setMode never turns enforcement off, so that repeating join without --enforce cannot open a host.
func setMode(ctx context.Context, enforces, hasWayBack bool) error {
	if enforce.Enforcing() && !enforces {
		fmt.Fprintln(stdout, "this host already enforces grants; to turn that off, run: pim-hostd observe")
		return nil
	}
	if enforces && (hasWayBack || enforce.Enforcing()) {
		return enforceHere(ctx, false)
	}
	if err := observeHere(ctx); err != nil || !enforces {
		return err
	}
	return broker.Refusef(broker.Denied, "add custodians (pim-ssh doctor shows how), then repeat this command",
		"this host does not enforce yet: the policy has no break-glass custodian, so nobody could log in while the "+
			"brokers are down")
}

// otherNameWarning is empty unless the enrolled name differs from the machine's own, as after a typo in host add.
func otherNameWarning(name statement.HostName, hostname string) string {
	enrolled, _, _ := strings.Cut(string(name), ".")
	if own, _, _ := strings.Cut(hostname, "."); strings.EqualFold(own, enrolled) {
		return ""
	}
	return fmt.Sprintf("warning: this machine is called %s, but grants work only for the name %s; keep this shell open "+
		"until ssh works\n  if the name is wrong, run pim-ssh host remove %[2]s, then add and join the host again\n", hostname, name)
}
