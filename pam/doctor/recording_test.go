//go:build root

package doctor

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/sshd"
)

func namesOf(found []Finding) string {
	var names []string
	for _, f := range found {
		names = append(names, f.Name())
	}
	return strings.Join(names, ", ")
}

func putFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// The real sshd reads each configuration.
func TestSSHDSettingsThatBreakRecordingAreReported(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	config := filepath.Join(dir, "config")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for text, want := range map[string]string{
		"AcceptEnv LANG LC_* COLORTERM\nPermitUserEnvironment TZ\nSetEnv BASH_ENV=/etc/site.sh": "",

		"ForceCommand /usr/local/bin/menu":           "recorder_overruled sshd",
		"Match User root\nChrootDirectory /srv":      "recorder_overruled root",
		"Match User alice\nForceCommand /bin/true":   "",
		"Match User *,!root\nForceCommand /bin/true": "recorder_overruled own.accounts",
		"Match LocalPort 2222\nForceCommand true":    "recorder_overruled sshd",
		"PermitUserEnvironment yes":                  "recording_evadable sshd",
		"PermitUserEnvironment TZ,LD_*":              "recording_evadable sshd",
		"AcceptEnv LANG\nAcceptEnv *":                "recording_evadable sshd",
		"AcceptEnv BASH_FUNC_ls%%":                   "recording_evadable sshd",
		"SetEnv A=b HOME=/srv":                       "recording_evadable sshd",
	} {
		putFile(t, config, "HostKey "+key+"\n"+text+"\n")
		got := checkRecordedLogins(t.Context(), sshd.Server{SSH: configfiles.Debian().SSH, Args: []string{"-f", config}},
			[]statement.Account{"root", finding.OwnAccounts})
		if namesOf(got) != want {
			t.Errorf("%q: %v, want %q", text, got, want)
		}
	}
}

func TestPAMEnvSettingsThatBreakRecordingAreReported(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "pam_env.conf")
	const sshdFile, shared = configfiles.PAMDir + "/sshd", configfiles.PAMDir + "/common-session"
	for _, c := range []struct{ file, options, text, where string }{
		{sshdFile, "", "PATH DEFAULT=@{HOME}/bin\n#HOME DEFAULT=/srv\nBASH_ENV=/etc/site.sh", ""},
		{sshdFile, "user_readenv=1", "", ""}, // enforce turns it off
		{sshdFile, "user_readenv=0(pim-ssh)", "", ""},
		{sshdFile, "user_readenv=2", "", sshdFile},
		{shared, "user_readenv=1", "", shared},
		{sshdFile, "", "XDG_CONFIG_HOME\tDEFAULT=@{HOME}/.config", conf},
		{sshdFile, "", "export HOME=/srv", conf},
	} {
		putFile(t, conf, c.text)
		got := checkPAMEnv([]pamLine{{c.file, "session required pam_env.so envfile=/dev/null conffile=" + conf + " " + c.options}})
		if len(got) != min(1, len(c.where)) || (len(got) > 0 && got[0].Where != c.where) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestSELinuxConfinedAccountsAreReportedAsUnrecordable(t *testing.T) {
	dir := t.TempDir()
	putFile(t, dir+"/config", "SELINUX=enforcing\nSELINUXTYPE=targeted\n")
	putFile(t, dir+"/targeted/seusers", "# generated\nroot:unconfined_u:s0-s0:c0.c1023\n__default__:user_u:s0\n")
	if got := checkConfinedLogins(dir, []statement.Account{"postgres", "root"}); namesOf(got) != "recorder_overruled postgres" {
		t.Errorf("%v", got)
	}
}

func TestRestrictedShellsAreReportedAsBreakingRecording(t *testing.T) {
	for shell, want := range map[string]string{"/bin/bash": "", "": "", "/bin/rbash": "recorder_overruled git",
		"/usr/bin/git-shell": "recorder_overruled git"} {
		got := checkRecordedShell(login{name: "git", passwd: "git:x:900:900::/srv/git:" + shell})
		if namesOf(got) != want || (want != "" && !got[0].BreaksRecording(finding.RecordedLogins, "git")) {
			t.Errorf("%q: %v, want %q", shell, got, want)
		}
	}
}
