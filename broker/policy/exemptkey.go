package policy

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

// ExemptKey is a program's key that can log in to an account without a grant. It is set in
// host.yaml, not in the signed policy.
type ExemptKey struct {
	Account statement.Account
	Key     statement.Key
	Command string // forced command, run instead of whatever the client asks for
	From    string // comma-separated sshd address patterns; "" allows all

	AnyCommand bool // the client may run any command; Command must be empty
}

// maxKeyOption is the longest command, and the longest list of addresses, in bytes.
const maxKeyOption = 1024

var (
	printableLine = regexp.MustCompile(`^[ -~]*$`)
	addressList   = regexp.MustCompile(`^!?[a-zA-Z0-9_.:/*?-]+(,!?[a-zA-Z0-9_.:/*?-]+)*$`)
)

// ParseExemptKey validates its arguments, and returns them as an ExemptKey. They will be written to an authorized_keys
// line, so it refuses any value that sshd would not read back unchanged from there. The public key may be followed by a
// comment.
func ParseExemptKey(account, key, command, from string, anyCommand bool) (ExemptKey, error) {
	name, err := statement.ParseAccount(account)
	if err != nil {
		return ExemptKey{}, err
	}

	public, err := parseJobKey(key)
	switch {
	case err != nil:
	case name == BreakglassAccount:
		err = fmt.Errorf("the account %s is reserved for break-glass custodians: remove it", name)
	case anyCommand && command != "":
		err = errors.New("set either command or any_command")
	case !anyCommand && strings.TrimSpace(command) == "":
		err = errors.New("the key has no command: specify the one command that it may run, or set any_command: true")
	case len(command) > maxKeyOption || len(from) > maxKeyOption:
		err = fmt.Errorf("command or from is longer than %d bytes", maxKeyOption)
	case !printableLine.MatchString(command) || strings.HasSuffix(command, `\`):
		err = fmt.Errorf("command %q must be one line of printable ASCII that does not end in a backslash", command)
	case from != "" && !addressList.MatchString(from):
		err = fmt.Errorf("invalid from %q: must be addresses or networks separated by commas, such as 10.0.0.5,10.1.0.0/16", from)
	}
	if err != nil {
		return ExemptKey{}, err
	}
	return ExemptKey{name, public, command, from, anyCommand}, nil
}

// parseJobKey parses the public key of an ExemptKey. It also accepts key types that the policy does not allow for
// users, such as 2048-bit RSA. The exempt program already has its key, and its signatures are verified only by sshd,
// never by pim-ssh.
func parseJobKey(line string) (statement.Key, error) {
	words := strings.Fields(line)
	key := statement.Key(strings.Join(words[:min(2, len(words))], " "))
	public := key.Public()
	isCanonical := public != nil && string(ssh.MarshalAuthorizedKey(public)) == string(key)+"\n"
	if isCanonical && key.Type() == ssh.KeyAlgoRSA {
		return key, nil
	}
	return statement.ForUser.Parse(string(key))
}

// AuthorizedKey returns the key's authorized_keys line, without a newline. The "restrict" option forbids a terminal and
// all forwarding.
func (k ExemptKey) AuthorizedKey() string {
	options := `restrict,command="` + strings.ReplaceAll(k.Command, `"`, `\"`) + `"`
	if k.AnyCommand {
		options = "restrict,pty,port-forwarding"
	}
	if k.From != "" {
		options += `,from="` + k.From + `"`
	}
	return options + " " + string(k.Key)
}
