package sshd

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
)

// Server is one sshd of this machine.
type Server struct {
	SSH  configfiles.SSH
	Args []string // the -f and -o options from sshd's command line, with their values; they override the default configuration
}

// ConfigFile returns the configuration file that the server reads.
func (s Server) ConfigFile() string {
	if i := slices.Index(s.Args, "-f"); i >= 0 {
		return s.Args[i+1]
	}
	return configfiles.SSHDConfig
}

// String returns the sshd command, with this server's options, as a user would type it.
func (s Server) String() string {
	text := "sshd"
	for _, word := range s.Args {
		if strings.Contains(word, " ") {
			word = "'" + word + "'"
		}
		text += " " + word
	}
	return text
}

// Check returns an error if the server refuses its configuration.
func (s Server) Check(ctx context.Context) error {
	_, err := s.run(ctx, "-t")
	return err
}

// Settings asks the server for the settings that hold for one account and connection.
func (s Server) Settings(ctx context.Context, account string, c Connection) (Settings, error) {
	out, err := s.run(ctx, "-T", "-C", c.criteria(account))
	if err != nil {
		return nil, err
	}
	return ParseSettings(string(out)), nil
}

// SettingsCommand returns the command that shows the same settings.
func (s Server) SettingsCommand(account string, c Connection) string {
	return s.String() + " -T -C " + c.criteria(account)
}

func (s Server) run(ctx context.Context, args ...string) ([]byte, error) {
	if _, err := ReadConfig(s.ConfigFile()); errors.Is(err, system.ErrNotRegular) {
		return nil, err // sshd would block while reading the special file
	}
	// If the service restarts meanwhile, systemd removes the directory before sshd looks for it.
	for attempt := 1; ; attempt++ {
		if err := os.MkdirAll(s.SSH.PrivsepDir, 0o755); err != nil {
			return nil, err
		}
		out, err := system.Run(ctx, nil, "sshd", append(args, s.Args...)...)
		if err == nil || attempt == 3 || !strings.Contains(err.Error(), "Missing privilege separation directory") {
			return out, err
		}
	}
}

// Settings is the parsed output of `sshd -T`. It maps each keyword to its values, one per line of output. Keywords are
// in lower case, and old names are replaced by current ones (see presentName).
type Settings map[string][]string

// ParseSettings reads the output of `sshd -T`. It takes keywords in any case, because versions of sshd differ in that.
func ParseSettings(output string) Settings {
	settings := Settings{}
	for line := range strings.Lines(output) {
		if keyword, value, _ := strings.Cut(strings.TrimSpace(line), " "); keyword != "" {
			keyword = presentName(keyword)
			// Strip the max-pk-ok limit, which OpenSSH 10.6 appends to every value. That limit refuses no key.
			if keyword == "pubkeyauthoptions" {
				value, _, _ = strings.Cut(value, " max-pk-ok:")
			}
			settings[keyword] = append(settings[keyword], value)
		}
	}
	return settings
}

// presentName returns a keyword's current name, in lower case.
func presentName(keyword string) string {
	keyword = strings.ToLower(keyword)
	if keyword == "pubkeyacceptedkeytypes" { // the keyword's name up to OpenSSH 8.4
		return "pubkeyacceptedalgorithms"
	}
	return keyword
}

// All returns every value of a keyword that sshd repeats, such as HostKey or AllowUsers.
func (s Settings) All(keyword string) []string { return s[presentName(keyword)] }

// Get returns the first value of a keyword, or "" if sshd did not print it.
func (s Settings) Get(keyword string) string {
	if values := s.All(keyword); len(values) > 0 {
		return values[0]
	}
	return ""
}

// SameValue reports whether a value from sshd -T is equivalent to the wanted one. sshd prints prohibit-password as
// without-password. It may omit a file setting whose value is "none", and omits features that it was built without,
// such as GSSAPI.
func SameValue(got, want string) bool {
	return strings.EqualFold(got, want) || (got == "" && (want == "none" || want == "no")) ||
		(want == "prohibit-password" && strings.EqualFold(got, "without-password"))
}
