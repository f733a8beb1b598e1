package doctor

import (
	"cmp"
	"context"
	"path"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// recorded describes the sessions that must be recorded on this host.
type recorded struct {
	// logins lists the accounts whose logins are recorded. Accounts that roles name come first, followed by users'
	// personal accounts. We do not know the account names of SSO users, so the single entry finding.OwnAccounts stands
	// for all of them.
	logins []statement.Account
	sudo   bool
}

func (p HostState) recorded() (r recorded) {
	doc := p.Chain.Current()
	var own []statement.Account
	inDirectory := false
	for _, role := range doc.Roles {
		if role.Record == policy.RecordNone || !role.Hosts.Selects(p.Host.Name, p.Host.Labels) {
			continue
		}
		r.logins = append(r.logins, role.Accounts...)
		r.sudo = r.sudo || len(role.Sudo) > 0
		if role.OwnAccount == policy.OwnAccountNone {
			continue
		}
		for _, person := range doc.Members(role.AskerNames()) {
			own = append(own, doc.People[person].Account)
		}
		inDirectory = inDirectory || len(policy.DirectoryGroups(role.AskerNames())) > 0
	}

	if inDirectory {
		own = append(own, accounts.Machine.MadeNames()...)
	}
	slices.Sort(r.logins)
	own = lists.SortedSet(own)
	r.logins = append(slices.Compact(r.logins), own[:min(len(own), maxOwnAccounts)]...)
	if inDirectory {
		r.logins = append(r.logins, finding.OwnAccounts)
	}
	return r
}

// checkRecording finds problems that prevent the session recording that roles ask for. It is separate from Findings,
// because these problems do not keep a host from enforcing.
func checkRecording(ctx context.Context, p HostState) (found []Finding) {
	if p.Unread != nil {
		return nil
	}

	r := p.recorded()
	program := configfiles.RecorderProgram
	if len(r.logins) == 0 && !r.sudo {
		return nil
	}
	if !isProgram(program) {
		return []Finding{finding.New(finding.RecorderMissing, program, "sessions are not recorded: "+program+" is missing or cannot be run",
			p.Platform.Packages.Reinstall(p.Platform.Packages.Host))}
	}

	if r.sudo {
		found = checkTerminalLog(ctx, p)
	}
	if len(r.logins) > 0 {
		found = append(found, checkRecorderRunsFirst(ctx, p, r.logins)...)
	}
	// The Findings function reports an sshd that does not answer.
	return lists.Drop(found, func(f Finding) bool { return f.ID == finding.SSHDRefuses })
}

// checkRecorderRunsFirst finds what keeps pim-record from being the first code that a login runs.
func checkRecorderRunsFirst(ctx context.Context, p HostState, logins []statement.Account) (found []Finding) {
	for _, s := range p.servers(ctx).Servers {
		found = append(found, checkRecordedLogins(ctx, s, logins)...)
	}
	for _, account := range logins {
		found = append(found, checkRecordedShell(readLogin(ctx, string(account)))...)
	}
	if enforce.SELinuxEnforces() {
		found = append(found, checkConfinedLogins("/etc/selinux", logins)...)
	}
	found = append(found, checkSSHDEnvironment(p)...)
	return finding.Distinct(found)
}

func checkSSHDEnvironment(p HostState) []Finding {
	stack, _ := readPhase(p.Platform.PAM, "sshd", "session", 0) // the Findings function reports unreadable PAM files
	// Read the auth phase too: sshd calls pam_setcred, which makes pam_env lines in that phase set variables.
	auth, _ := readPhase(p.Platform.PAM, "sshd", "auth", 0)
	return checkPAMEnv(append(stack, auth...))
}

func checkTerminalLog(ctx context.Context, p HostState) []Finding {
	const what = "terminal output of sudo runs is not recorded: "
	switch sudo, err := p.Tools.Probe(ctx); {
	case err != nil || sudo.TerminalLog != "": // checkVersions reports the error
		return nil
	case sudo.Basic:
		return []Finding{finding.New(finding.RecordingSudo, "sudo", what+"this sudo does not support I/O logging", "use classic sudo "+
			"instead of sudo-rs")}
	}
	return []Finding{finding.New(finding.RecordingSudo, configfiles.SudoersFile,
		what+"sudoers configures its own I/O log, or cannot be read",
		"remove log_input, log_output and log_servers from its Defaults; to see them: cvtsudoers -s privileges -f sudoers "+configfiles.SudoersFile)}
}

// checkRecordedLogins checks that one sshd's settings allow logins to the accounts to be recorded. The host does not
// know where users connect from, so a bad setting for any connection is reported.
func checkRecordedLogins(ctx context.Context, s sshd.Server, logins []statement.Account) (found []Finding) {
	failed := func(err error) []Finding {
		return append(found, finding.New(finding.SSHDRefuses, "sshd", "cannot check sshd: "+err.Error(), s.String()+" -t"))
	}
	all, err := sshd.ReadConfig(s.ConfigFile())
	if err != nil {
		return failed(err)
	}

	if !all.MatchesByUser() {
		logins = logins[:1]
	}
	next := "change that setting in " + s.ConfigFile() + " or the files that it includes; then: sshd -t && systemctl reload " + s.SSH.ShortName()

	for _, account := range logins {
		name := string(account)
		if account == finding.OwnAccounts {
			name = "pim-ssh-anybody"
		}
		if !all.MatchesByUser() {
			account = ""
		}
		add := func(id finding.ID, what string) {
			f := finding.New(id, cmp.Or(string(account), "sshd"), describeLogins(account)+what, next)
			f.Account = account
			found = append(found, f)
		}

		for _, c := range all.Connections() {
			have, err := s.Settings(ctx, name, c)
			if err != nil {
				return failed(err)
			}
			if setting := overrulesRecorder(have); setting != "" {
				add(finding.RecorderOverruled, " are not recorded: sshd has "+setting)
			} else if setting := letsCodeRunFirst(have); setting != "" {
				add(finding.RecordingEvadable, " can run code before recording starts: sshd has "+setting)
			}
		}
	}
	return found
}

// restrictedShells lists shells with which logins cannot be recorded. sshd starts pim-record through the account's
// shell, and these shells refuse to run a program by its path.
var restrictedShells = []string{"git-shell", "rbash", "rksh", "rzsh"}

func checkRecordedShell(l login) []Finding {
	passwd := system.ParsePasswd(l.passwd)
	if len(passwd) == 0 || !slices.Contains(restrictedShells, path.Base(passwd[0].Shell)) {
		return nil
	}
	account := statement.Account(l.name)
	f := finding.New(finding.RecorderOverruled, l.name,
		describeLogins(account)+" are not recorded: the shell "+passwd[0].Shell+" refuses to start pim-record",
		"give the account a different shell, or move it to a role that does not set record")
	f.Account = account
	return []Finding{f}
}

// checkConfinedLogins reports the accounts whose logins SELinux confines. Those logins cannot be recorded, because
// SELinux does not let pim-record connect to the agent.
func checkConfinedLogins(dir string, logins []statement.Account) (found []Finding) {
	config, _ := linesOf(dir + "/config") // without these files SELinux confines no login
	users := map[string]string{}
	for _, words := range config {
		if name, is := strings.CutPrefix(words[0], "SELINUXTYPE="); is {
			lines, _ := linesOf(path.Join(dir, name, "seusers"))
			for _, words := range lines {
				fields := strings.Split(words[0]+":", ":")
				users[fields[0]] = fields[1]
			}
		}
	}

	for _, account := range logins {
		if user := cmp.Or(users[string(account)], users["__default__"], "unconfined_u"); user != "unconfined_u" {
			f := finding.New(finding.RecorderOverruled, string(account),
				describeLogins(account)+" are not recorded: SELinux confines them as "+user,
				"map the account to unconfined_u; see: semanage login -l")
			f.Account = account
			found = append(found, f)
		}
	}
	return found
}

// describeLogins describes the logins that a finding affects, given its Account field.
func describeLogins(account statement.Account) string {
	switch account {
	case "":
		return "logins"
	case finding.OwnAccounts:
		return "logins to users' own accounts"
	}
	return "logins as " + string(account)
}

// overrulesRecorder returns an sshd setting that would keep pim-record from starting, such as ForceCommand, or "" if
// there is none.
func overrulesRecorder(have sshd.Settings) string {
	for _, keyword := range []string{"ForceCommand", "ChrootDirectory"} {
		if value := have.Get(keyword); !sshd.SameValue(value, "none") {
			return keyword + " " + value
		}
	}
	return ""
}

// startVariables are environment variables that can make the shell or the dynamic loader run code before pim-record
// starts.
var startVariables = []string{"BASH_ENV", "BASH_FUNC_x%%", "ENV", "PS4", "SHELLOPTS", "ZDOTDIR", "XDG_CONFIG_HOME",
	"XDG_DATA_HOME", "XDG_DATA_DIRS", "LD_PRELOAD", "LD_AUDIT", "LD_LIBRARY_PATH", "GCONV_PATH"}

// letsCodeRunFirst returns an sshd setting that lets a user control one of startVariables, or "".
func letsCodeRunFirst(have sshd.Settings) string {
	admits := func(pattern string) bool {
		return strings.HasPrefix(pattern, "BASH_FUNC_") || slices.ContainsFunc(startVariables, func(name string) bool {
			matches, _ := path.Match(pattern, name) // sshd treats a malformed pattern as literal text
			return matches
		})
	}

	if value := have.Get("PermitUserEnvironment"); value == "yes" || slices.ContainsFunc(strings.Split(value, ","), admits) {
		return "PermitUserEnvironment " + value
	}
	if i := slices.IndexFunc(have.All("AcceptEnv"), admits); i >= 0 {
		return "AcceptEnv " + have.All("AcceptEnv")[i]
	}
	if i := slices.IndexFunc(have.All("SetEnv"), leadsHome); i >= 0 {
		return "SetEnv " + have.All("SetEnv")[i]
	}
	return ""
}

var (
	assignment = regexp.MustCompile(`^\s*(?:export\s+)?(\w+)[\s=](.*)`)
	inHome     = regexp.MustCompile(`HOME|USER|~|/home/|/root\b`)
)

// leadsHome reports whether a line of pam_env's configuration could make the shell run a user's own files before
// recording starts. Two kinds of line can do that.
//
// The first sets HOME. Our PAM module points HOME to a nonexistent directory so that ~/.bashrc does not run, and the
// line would undo that. The second points one of startVariables, such as BASH_ENV, into a home directory.
func leadsHome(line string) bool {
	m := assignment.FindStringSubmatch(line)
	return m != nil && (m[1] == "HOME" || (slices.Contains(startVariables, m[1]) && inHome.MatchString(m[2])))
}

// checkPAMEnv finds the pam_env lines that let a user control one of startVariables.
func checkPAMEnv(stack []pamLine) (found []Finding) {
	add := func(file, what, next string) {
		found = append(found, finding.New(finding.RecordingEvadable, file,
			"logins can run code before recording starts: "+file+" "+what, next))
	}

	for _, line := range stack {
		words := strings.Fields(line.text)
		if !slices.ContainsFunc(words, func(word string) bool { return path.Base(word) == "pam_env.so" }) {
			continue
		}

		options := map[string]string{"conffile": "/etc/security/pam_env.conf", "envfile": "/etc/environment", "user_readenv": "0"}
		for _, word := range words {
			name, value, _ := strings.Cut(word, "=")
			options[name] = value
		}
		isForEnforce := line.file == configfiles.PAMDir+"/sshd" && options["user_readenv"] == "1"
		if !strings.HasPrefix(options["user_readenv"], "0") && !isForEnforce {
			add(line.file, "reads ~/.pam_environment", "remove user_readenv from "+line.file)
		}

		for _, file := range []string{options["conffile"], options["envfile"]} {
			text, _ := system.ReadRegular(file) // pam_env also ignores a file that it cannot read
			for line := range strings.Lines(string(text)) {
				if leadsHome(line) {
					add(file, "has "+strings.TrimSpace(line), "set that variable in /etc/profile.d instead")
				}
			}
		}
	}
	return found
}
