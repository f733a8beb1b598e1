package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
)

const usage = `usage:
  pim-hostd check [-o json]   say whether this machine can enforce, and what would change; changes nothing
  pim-hostd enrol TOKENFILE [--key-type ecdsa]
                              make this machine a host of the deployment that the operator's token names
  pim-hostd enrol --pool [--renew]
                              enrol in the pool that host.yaml names, and enforce; pim-hostd-pool.timer runs this
  pim-hostd run               serve PAM and sshd; systemd starts this
  pim-hostd enforce [--stop-services]
                              refuse everything without a grant; stop user services of grant-only accounts
  pim-hostd observe           only log what would be refused
  pim-hostd doctor [--holes [--logins] | --rest [--no-logins] [--no-package] | --trial] [-o json]
                              find out what is wrong with this host, and what to do
  pim-hostd drilled [WHAT]    record that custodians tested break-glass, and each thing that failed
  pim-hostd standing [-o json]
                              list who is privileged here without a grant
  pim-hostd surface           print the snapshot that is compared before and after a grant
  pim-hostd make-account      make the own account of a grant's holder; the agent starts this
  pim-hostd release           undo all changes to this host; removing the package does this
  pim-hostd version           print the version of pim-hostd
`

// platform is this machine's kind of system.
var platform = enforce.DetectPlatform()

// errUsage makes the exit code 2.
var errUsage = errors.New("usage")

// stdout takes all results. The program fails if one was not written.
var stdout = &program.Output{To: os.Stdout}

func main() {
	err := cmp.Or(dispatch(context.Background(), os.Args[1:]), stdout.Err())
	switch {
	case errors.Is(err, errUsage):
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	case err != nil && !errors.Is(err, errFindings):
		printError(err)
		os.Exit(1)
	case err != nil:
		os.Exit(1)
	}
}

// printError prints an error and, if known, the next thing to type.
func printError(err error) {
	fmt.Fprintln(os.Stderr, "pim-hostd:", err)
	var refusal *enforce.Error
	if errors.As(err, &refusal) {
		fmt.Fprintln(os.Stderr, "  try:", refusal.Next)
		printAccept(os.Stderr, refusal.Finding)
	} else if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		fmt.Fprintln(os.Stderr, "  try: run it as root")
	}
}

func dispatch(ctx context.Context, args []string) error {
	if !slices.Equal(args, []string{"run"}) { // its unit sets one
		syscall.Umask(0o022) // under root's 027, helpers and sessions could not enter the directories that we make
	}
	switch {
	case slices.Contains(args, "--help") || slices.Contains(args, "-h"):
		fmt.Fprint(stdout, usage)
		return nil
	case slices.Equal(args, []string{"enrol", "--pool"}), slices.Equal(args, []string{"enrol", "--pool", "--renew"}):
		return enrolInPool(ctx, len(args) == 3)
	case len(args) == 2 && args[0] == "enrol":
		return enrol(args[1], statement.Ed25519)
	case len(args) == 4 && args[0] == "enrol" && args[2] == "--key-type":
		var keyType statement.KeyType
		if err := keyType.Set(args[3]); err != nil {
			return err
		}
		return enrol(args[1], keyType)
	case len(args) > 0 && args[0] == "check":
		return runCheck(ctx, args[1:])
	case len(args) > 0 && args[0] == "doctor":
		return runDoctor(ctx, args[1:])
	case len(args) > 0 && args[0] == "drilled":
		return saveDrill(ctx, args[1:])
	case slices.Equal(args, []string{"standing", "-o", "json"}):
		return printInventory(ctx)
	case slices.Equal(args, []string{"enforce", "--stop-services"}):
		return withLock(ctx, func(ctx context.Context) error { return enforceHere(ctx, true) })
	case slices.Equal(args, doctorTrialArguments):
		return printTrial(ctx, doctor.CheckTrial)
	case slices.Equal(args, checkTrialArguments):
		return printTrial(ctx, doctor.TryEnforce)
	case len(args) != 1:
		return errUsage
	}
	switch args[0] {
	case "run":
		return run(ctx)
	case "enforce":
		return withLock(ctx, func(ctx context.Context) error { return enforceHere(ctx, false) })
	case "observe":
		return withLock(ctx, observeHere)
	case "standing":
		return standingHere(ctx)
	case "surface":
		return printScan(ctx)
	case "make-account":
		return makeAccount(ctx)
	case "release":
		return withLock(ctx, releaseHere)
	case "version":
		fmt.Fprintln(stdout, "pim-hostd", version, program.Commit(commit), runtime.Version())
		return nil
	default:
		return errUsage
	}
}

// enrol writes the spool. It contacts no broker: run sends the enrolment when it first reaches one.
func enrol(tokenFile string, keyType statement.KeyType) error {
	data, err := os.ReadFile(tokenFile)
	if err != nil {
		return err
	}
	spool, err := openSpool(program.NewLog())
	if err != nil {
		return err
	}
	machineID, err := machineID()
	if err != nil {
		return err
	}
	next := "systemctl enable --now pim-hostd.socket pim-hostd.service"
	if spool.MayEnrolAgain() {
		next = "systemctl restart pim-hostd"
	}
	host, err := spool.Enrol(text.Decode(data), machineID, keyType, random)
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, "enrolled as %s%s; the enrolment is complete when a broker accepts the token\n"+
		"next: %s; then: pim-hostd doctor\n",
		host.Name, labels(host.Labels), next)
	return nil
}

// labels returns the labels as an operator types them, each after a space.
func labels(of map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(of)) {
		fmt.Fprintf(&b, " %s=%s", name, of[name])
	}
	return b.String()
}

// withLock calls change while no other process changes /etc.
func withLock(ctx context.Context, change func(context.Context) error) error {
	if err := os.MkdirAll(runDir, 0o755); err != nil {
		return err
	}
	lock, err := enforce.Lock(enforceLock)
	if err != nil {
		return err
	}
	defer lock.Close()
	return change(ctx)
}
