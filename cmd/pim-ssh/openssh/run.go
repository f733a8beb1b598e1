package openssh

import (
	"bufio"
	"bytes"
	"context"
	"crypto"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// Target is the account and host in which pim-ssh run runs a command.
type Target struct {
	Account statement.Account
	Host    client.Host
	Roles   []statement.RoleName // the roles that give the account, those that need the fewest approvals first
	entry   hostEntry
}

// FindTarget resolves [ACCOUNT@]HOST as ssh would.
func FindTarget(ctx context.Context, c *cli.Connection, login string) (t Target, err error) {
	account, name := SplitLogin(login)
	t.entry = hostEntryOf(ctx, name, nil)
	if account == "" {
		account = t.entry.account(ctx, nil)
	}
	if t.Account, err = statement.ParseAccount(account); err != nil {
		return t, cli.Usage("pim-ssh run root@db1 …", "the target must be ACCOUNT@HOST, or an ssh alias with a User: %v", err)
	}
	if t.Host, err = t.entry.fetch(ctx, c); err != nil {
		return t, err
	}
	t.Roles = slices.DeleteFunc(rolesOpening(c, t.Host, t.Account), func(name statement.RoleName) bool {
		return !slices.Contains(c.Policy().Roles[name].Accounts, t.Account)
	})
	return t, nil
}

// CommandKeyDir returns the directory for the key of a command's grant, which plain ssh and the ssh-agent must never see.
func CommandKeyDir(env *cli.Env, grant broker.GrantID) (string, error) {
	runtime, err := env.RuntimeDir()
	return filepath.Join(runtime, "run-"+string(grant)), err
}

// ErrNoLogin means that ssh failed before the command could start. It does not say whether the host refused the login.
var ErrNoLogin = errors.New("ssh could not log in")

// afterWindow is how long ssh may go on after the grant has expired. The host has ended the session by then, so the
// connection is dead.
const afterWindow = 15 * time.Second

// RunCommand logs in with a command's grant, and passes on the command's output. It returns the exit status as
// pim-record gives it. An error means that this call did not start the command.
func RunCommand(ctx context.Context, c *cli.Connection, t Target, grant broker.Grant, private crypto.Signer,
	certificate *ssh.Certificate) (int, error) {
	dir, err := CommandKeyDir(c.Env, grant.ID)
	if err != nil {
		return 0, err
	}
	_ = os.Mkdir(dir, 0o700) // an error shows when the key is written
	defer os.RemoveAll(dir)

	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		return 0, err
	}
	id := identity{key: filepath.Join(dir, "key")}
	hostKeys, err := logins{dir, c.Env}.writeHostKeyFile(t.Host)
	if err := errors.Join(err, os.WriteFile(id.key, pem.EncodeToMemory(block), 0o600),
		os.WriteFile(id.key+keys.CertificateSuffix, ssh.MarshalAuthorizedKey(certificate), 0o600)); err != nil {
		return 0, err
	}

	// A shared connection would run under another grant, and the host allows no forwarding and no terminal.
	options := append(id.options(), "IgnoreUnknown *", "KnownHostsCommand none", "StdinNull no", "ForkAfterAuthentication no", "SessionType default",
		"ControlPath none", "ClearAllForwardings yes", "ForwardAgent no", "ForwardX11 no", "RequestTTY no", "RemoteCommand none",
		"AddKeysToAgent no", "PreferredAuthentications publickey",
		"ConnectTimeout 60",                                // leaves time to try again with the same approval
		"ServerAliveInterval 30", "ServerAliveCountMax 10") // so that a NAT does not forget a silent command
	ctx, cancel := context.WithTimeout(ctx, grant.Until.Sub(c.Clock()).Std()+afterWindow)
	defer cancel()
	cmd := exec.CommandContext(ctx, "ssh", append(sshArguments(t.entry, t.Host, t.Account, "GlobalKnownHostsFile "+hostKeys, options),
		"false")...) // the host ignores this command
	cmd.Env = append(os.Environ(), preparedSSH+"="+string(t.Account)+"@"+t.entry.addressOf(t.Host))
	stderr := &sshErrors{to: c.Stderr}
	cmd.Stderr = stderr
	cmd.WaitDelay = time.Second
	code, err := startWhenReady(cmd, c.Stdout, c.Stderr)
	if errors.Is(err, ErrNoLogin) && stderr.isRefused {
		err = errNotStarted
	}
	return code, cli.WithHint(err, "pim-ssh show "+cli.ShortID(grant.ID))
}

var errNotStarted = cli.Denied("", "the host did not start the command")

// sshErrors passes on ssh's error output, and notices the one refusal that hosts do not report, because the PAM module
// makes it without the agent.
type sshErrors struct {
	to        io.Writer
	isRefused bool
}

func (e *sshErrors) Write(p []byte) (int, error) {
	e.isRefused = e.isRefused || bytes.Contains(p, []byte("pim-ssh: a single command is refused"))
	return e.to.Write(p)
}

// startWhenReady runs ssh, and tells pim-record to start the command once it is ready; see statement.CommandReady.
func startWhenReady(cmd *exec.Cmd, stdout, stderr io.Writer) (int, error) {
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		return 0, cli.Missing("install the OpenSSH client; on Debian: apt install openssh-client", "cannot run ssh: %v", err)
	}

	output := bufio.NewReader(out)
	isReady := awaitReady(output, stderr)
	errInput := CheckNoInput()
	if isReady && errInput == nil {
		_, _ = io.WriteString(in, statement.CommandStart) // if this fails, so does ssh
	}
	in.Close()
	_, err := output.WriteTo(stdout)
	out.Close()
	_ = cmd.Wait() // only the exit code matters

	switch code := cmd.ProcessState.ExitCode(); {
	case errInput != nil:
		return 0, errInput
	case !isReady && (code < 0 || code == statement.ExitUnknown):
		return 0, ErrNoLogin
	case !isReady || code == statement.ExitNotRun:
		return 0, errNotStarted
	case errors.Is(err, syscall.EPIPE): // the reader has seen enough, as in "pim-ssh run … | head"
		return 128 + int(syscall.SIGPIPE), nil
	case code < 0 || err != nil:
		return statement.ExitUnknown, nil
	default:
		return code, nil
	}
}

// awaitReady reads up to pim-record's first line. What comes before it, such as a reason for refusing the login, is not
// the command's output.
func awaitReady(output *bufio.Reader, stderr io.Writer) bool {
	for {
		line, err := output.ReadSlice('\n')
		if bytes.HasSuffix(line, []byte(statement.CommandReady)) {
			return true
		}
		_, _ = stderr.Write(line)
		if err != nil && err != bufio.ErrBufferFull {
			return false
		}
	}
}
