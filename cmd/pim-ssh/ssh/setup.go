package ssh

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/cmd/pim-ssh/cli"
)

// SetupCommand is pim-ssh setup.
func SetupCommand(env *cli.Env) *cobra.Command {
	var remove bool
	cmd := &cobra.Command{
		Use:   "setup",
		Short: "make ssh, scp, rsync, git, ansible and editors use your grants",
		Long: "Adds one Include to the end of ~/.ssh/config. Then ssh knows addresses and keys of enrolled hosts,\n" +
			"finds the certificate of a grant with any ssh-agent or none, and offers to request a grant. Other\n" +
			"hosts stay as they are.",
		Args: cli.NoArgs("pim-ssh setup"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if remove {
				return removeSetup(env)
			}
			return setup(cmd.Context(), env)
		},
	}
	cmd.Flags().BoolVar(&remove, "remove", false, "take the Include out again")
	return cmd
}

// setupJSON is what `setup -o json` prints.
type setupJSON struct {
	Config  string `json:"config"`
	Include string `json:"include"`
	Keys    string `json:"keys"` // the directory of ACCOUNT@HOST and ACCOUNT@HOST-cert.pub
}

func setup(ctx context.Context, env *cli.Env) error {
	c, err := env.ConnectOrOffline(ctx)
	if err != nil {
		return err
	}
	if _, err := c.Hosts(ctx); err != nil {
		env.Term.Warn("ssh knows the hosts after your next pim-ssh request: %s", err)
	}
	keys, err := env.RuntimeDir()
	if err != nil {
		return err
	}
	included, err := writeIncluded(ctx, env)
	if err != nil {
		return err
	}
	if err := checkConfig(ctx, env); err != nil {
		return err
	}
	include := "Include " + quotePath(included)
	if err := editConfig(env, includeComment+"\nHost *\n\t"+include+"\n"); err != nil {
		return cli.Invalid("end your ssh_config with two lines yourself: Host *, and "+include, "%v", err)
	}
	if env.JSON() {
		return env.Term.JSON(setupJSON{configPath(env), included, keys})
	}
	env.Term.Result("%s", configPath(env))
	env.Term.Info("ssh uses your grants now; programs that read no ssh_config find the key in %s",
		filepath.Join(keys, "ACCOUNT@HOST"))
	return nil
}

// checkConfig refuses an ssh_config that ssh cannot read, and warns of one that lets it accept any host key.
func checkConfig(ctx context.Context, env *cli.Env) error {
	if _, err := os.Lstat(configPath(env)); err != nil {
		return nil
	}
	out, err := readBySSH(ctx, configPath(env))
	if err != nil {
		return cli.Invalid("mend it, and save it as UTF-8", "ssh cannot read %s: %.200s", configPath(env), out)
	}
	if strings.Contains(out, "stricthostkeychecking false") {
		env.Term.Warn("your StrictHostKeyChecking no counts first: ssh accepts any key for enrolled hosts too")
	}
	return nil
}

// readBySSH returns the settings that ssh takes from a file for a host that is not ours, or its complaint.
func readBySSH(ctx context.Context, path string) (string, error) {
	out, err := exec.CommandContext(ctx, "ssh", "-T", "-G", "-F", path, "pim-ssh.invalid").CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func removeSetup(env *cli.Env) error {
	included, err := includedPath(env)
	if err != nil {
		return err
	}
	if err := errors.Join(editConfig(env, ""), os.RemoveAll(included)); err != nil {
		return err
	}
	env.Term.Info("the Include is out of %s", configPath(env))
	return nil
}

// IsSetUp reports whether the person has run pim-ssh setup.
func IsSetUp(env *cli.Env) bool {
	included, err := includedPath(env)
	if err == nil {
		_, err = os.Stat(included)
	}
	return err == nil
}

func configPath(env *cli.Env) string { return filepath.Join(env.Getenv("HOME"), ".ssh", "config") }

func includedPath(env *cli.Env) (string, error) {
	dir, err := env.ConfigDir()
	if err != nil {
		return "", err
	}
	return filepath.Abs(filepath.Join(dir, "ssh_config"))
}

// writeIncluded writes the file that the person's ssh_config includes. ssh has to accept it, because one unknown
// keyword would stop every connection.
func writeIncluded(ctx context.Context, env *cli.Env) (string, error) {
	path, errPath := includedPath(env)
	logins, errLogins := loginsDir(env)
	program, errProgram := programPath()
	if err := errors.Join(errPath, errLogins, errProgram); err != nil {
		return "", err
	}
	if err := checkPaths(`"%$*?[\`+"\n", path, logins, program); err != nil {
		return "", err
	}
	criteria, err := matchCriteria(program, env.Windows)
	if err != nil {
		return "", err
	}
	text := "# Written by pim-ssh setup.\n" +
		matchBlock(criteria, append(hostKeyOptions(program), "Include "+quotePath(filepath.Join(logins, "*.conf"))))
	if err := cli.WriteFile(path, []byte(text), 0o600); err != nil {
		return "", err
	}
	if out, err := readBySSH(ctx, path); err != nil {
		os.Remove(path)
		return "", cli.Invalid("install OpenSSH 8.5 or later", "ssh does not accept the settings: %v: %s", err, out)
	}
	return path, nil
}

// programPath prefers the name in PATH to the file that it links to: a package manager moves that at each upgrade.
func programPath() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	if inPath, err := exec.LookPath("pim-ssh"); err == nil {
		if target, _ := filepath.EvalSymlinks(inPath); target == self {
			return inPath, nil
		}
	}
	return self, nil
}

// matchCriteria returns the Match line that runs the program. ssh passes account and host to a shell, and they may come
// from a stranger's URL (CVE-2023-51385). So it runs nothing for names with characters that the shell would obey.
func matchCriteria(program string, windows bool) (string, error) {
	quote, special := "'", "'"
	if windows { // cmd.exe knows only double quotes, and ssh_config cannot nest them
		quote, special = "", "&|<>^%() "
	}
	names := "*"
	for _, c := range special {
		names += ",!*" + string(c) + "*"
	}
	return fmt.Sprintf(`host "%s" user "%s" exec "%s match --port %%p -- %s"`, names, names, quote+program+quote,
		quote+"%r@%h"+quote), checkPaths(special, program)
}

func checkPaths(special string, paths ...string) error {
	for _, path := range paths {
		if at := strings.IndexAny(filepath.ToSlash(path), special); at >= 0 {
			return cli.Invalid("move it to a path without that character, or log in with pim-ssh ssh",
				"ssh_config cannot name %s, because of its %s", path, path[at:at+1])
		}
	}
	return nil
}

const includeComment = "# pim-ssh setup: keep this last, so that it sees your own HostName and User."

// includeLines matches what setup added.
var includeLines = regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(includeComment) +
	`\r?\nHost \*\r?\n\s*Include .*\n?`)

// newBlock matches a text in which no setting comes before the next Host or Match.
var newBlock = regexp.MustCompile(`(?i)^(\s|#.*(\n|$))*((host|match)[\s=]|$)`)

// withLast returns an ssh_config without the lines of an earlier setup, and with new ones at its end.
func withLast(config, lines string) string {
	if at := includeLines.FindStringIndex(config); at != nil {
		before, after := config[:at[0]], config[at[1]:]
		if !newBlock.MatchString(after) {
			before += "Host *\n"
		}
		config = before + after
	}
	if lines != "" && config != "" && !strings.HasSuffix(config, "\n") {
		config += "\n"
	}
	return config + lines
}

// editConfig applies withLast to the person's ssh_config.
func editConfig(env *cli.Env, lines string) error {
	path := configPath(env)
	before, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if after := withLast(string(before), lines); after != string(before) {
		return cli.RewriteFile(path, []byte(after))
	}
	return nil
}
