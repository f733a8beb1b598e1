package configfiles

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// editedStacks are shared PAM stacks that show our edits. A line that begins with + is one that we add. {1|2} is a jump
// count, which is 1 before the edit and 2 after it.
var editedStacks = map[string]string{
	"a line in the tool's block": `+account
# here are the per-package modules (the "Primary" block)
account required pam_access.so
account [success=1 new_authtok_reqd=done default=ignore] pam_unix.so
account requisite pam_deny.so
account required pam_permit.so`,
	"both phases in one file": `#%PAM-1.0
auth [success=1 default=bad] pam_unix.so

+account
account sufficient pam_localuser.so
+session
Session optional pam_keyinit.so
+inside
-session optional pam_systemd.so
session [success=1 default=ignore] pam_succeed_if.so service in crond
session required pam_unix.so
`,
	"a jump over pam_systemd": `#%PAM-1.0
+session
session [success={2|3} ignore=1 default=ignore] pam_succeed_if.so uid=1
# session optional pam_motd.so
auth required pam_env.so
session [success={1|2} default=ignore] pam_succeed_if.so \
	user = zabbix
+inside
session optional /lib/security/pam_systemd.so
`,
	"a jump that lands on pam_systemd": `+session
session [success=1 default=ignore] pam_succeed_if.so service = cron
session required pam_unix.so
+inside
session optional pam_systemd.so
`,
	"a jump in a continued line": `+session
session \
	[success={1|2} default=ignore] pam_succeed_if.so uid=1 # no continuation \
+inside
session optional \
	pam_systemd.so
`,
	"a jump before an include": `+session
session [success=3 default=ignore] pam_succeed_if.so uid=1
-Session Include company
+inside
session optional pam_systemd.so
`,
	"no call of pam_systemd":           "+session\nsession pam_systemd.so\nauth optional pam_systemd.so\n",
	"an include before the first line": "+account\n@include company\naccount required pam_unix.so\n",
	"no phase of ours":                 "auth required pam_unix.so\n",
}

func beforeAndAfter(marked string) (before, after string) {
	ours := map[string]string{"+account\n": moduleLine("account"), "+session\n": moduleLine("session"), "+inside\n": InsideLine}
	for line := range strings.Lines(marked) {
		if ours[line] != "" {
			after += ours[line]
			continue
		}
		before += strings.NewReplacer("{1|2}", "1", "{2|3}", "2").Replace(line)
		after += strings.NewReplacer("{1|2}", "2", "{2|3}", "3").Replace(line)
	}
	return before, after
}

func TestAddingAndRemovingOurPAMLinesPreservesHandEditedStacks(t *testing.T) {
	for sentence, marked := range editedStacks {
		before, after := beforeAndAfter(marked)
		if diff := cmp.Diff(after, WithModuleLines(before, true)) + cmp.Diff(before, WithoutModuleLines(after)); diff != "" {
			t.Errorf("%s:\n%s", sentence, diff)
		}
		if pam := Debian().PAM; !pam.CallsModule(after, true) || (before != after && pam.CallsModule(before, false)) {
			t.Errorf("%s: CallsModule is wrong", sentence)
		}
	}
}

func TestRemovingOurPAMLinesLeavesOtherLines(t *testing.T) {
	const jump, systemd = "session [success=1 default=ignore] pam_succeed_if.so uid = 7\n", "session optional pam_systemd.so\n"
	const theirs = "# account required pam_pim.so\naccount optional pam_pim.so\n"
	for sentence, c := range map[string]struct{ text, want string }{
		"as the tool spaces them":     {"account\trequired\t\t\tpam_pim.so \n" + theirs, theirs},
		"behind a jump, as 0.2.0 did": {jump + InsideLine + systemd, jump + systemd},
	} {
		if diff := cmp.Diff(c.want, WithoutModuleLines(c.text)); diff != "" {
			t.Errorf("%s:\n%s", sentence, diff)
		}
	}
}

func TestOurModuleCountsAsInstalledOnlyIfItsPAMLinesTakeEffect(t *testing.T) {
	start := strings.Join(Debian().PAM.SessionStart, "\n") + "\n"
	ours := moduleLine("session")
	for text, want := range map[string]bool{
		start + "session optional pam_umask.so\n" + ours:    true,
		"session sufficient pam_permit.so\n" + start + ours: false,
		ours + start + ours: false,
		start + ours:        true,
		"session required pam_unix.so\n@include company\n" + ours:            false,
		"account required pam_unix.so\n" + moduleLine("account"):             false,
		"auth required pam_unix.so\n@include company\n" + ours:               true,
		"session required pam_unix.so\nauth sufficient pam_unix.so\n" + ours: true,
		InsideLine + "session optional pam_systemd.so\n" + ours:              false,
		ours + "session optional pam_systemd.so\n":                           false,
		"account sufficient pam_sss.so\n" + moduleLine("account"):            false,
		moduleLine("account") + "account sufficient pam_sss.so\n\n":          true,
	} {
		if got := Debian().PAM.CallsModule(text, true); got != want {
			t.Errorf("%v for\n%s", got, text)
		}
	}
}

func FuzzModuleLinesAreUndone(f *testing.F) {
	for _, marked := range editedStacks {
		before, _ := beforeAndAfter(marked)
		f.Add(before)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "pam_pim.so") || strings.Contains(text, "9999") { // no stack has such a jump
			return
		}
		with := WithModuleLines(text, true)
		if jumps := JumpsToSystemd(with); jumps != nil {
			t.Errorf("%q skip our line in %q", jumps, with)
		}
		if WithoutModuleLines(with) != text || WithModuleLines(with, true) != with {
			t.Errorf("%q becomes %q", text, with)
		}
	})
}

func TestAnObservingHostLeavesPAMSystemdAlone(t *testing.T) {
	const systemd = "session optional pam_systemd.so\n"
	pam := Debian().PAM
	ours := moduleLine("session")
	if got := WithModuleLines(systemd, false); got != ours+systemd || !pam.CallsModule(got, false) {
		t.Error(got)
	}
	if pam.CallsModule(systemd+ours, false) {
		t.Error("our line counts after pam_systemd has moved the session")
	}
}

func TestOurPAMLineIsInsertedBeforePAMSystemdEvenAtTheStartOfAFile(t *testing.T) {
	const systemd, jump = "session optional pam_systemd.so\n", "session [success=1 default=ignore] pam_x.so\n"
	for text, want := range map[string]string{systemd: InsideLine + systemd,
		jump + systemd: strings.Replace(jump, "1", "2", 1) + InsideLine + systemd} {
		if got := WithInsideLines(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPAMLineThatSkipsThePasswordIsPlacedFirstInTheAuthPhase(t *testing.T) {
	const auth, account = "auth required pam_unix.so\n", "account required pam_unix.so\n"
	for text, want := range map[string]string{
		account:                           account,
		account + auth:                    account + NoPasswordLine + auth,
		auth + NoPasswordLine:             NoPasswordLine + auth,
		"@include common-auth\n":          NoPasswordLine + "@include common-auth\n",
		"# why\n" + NoPasswordLine + auth: "# why\n" + NoPasswordLine + auth,
	} {
		if got := WithNoPasswordLine(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPAMControlsThatCanSkipLaterLinesAreRecognised(t *testing.T) {
	for control, want := range map[string]struct{ account, session bool }{
		"required": {}, "optional": {}, "[success=ok ignore=ignore default=bad]": {},
		"requisite": {false, true}, "[success=ok default=die]": {false, true},
		"sufficient": {true, true}, "[success=done default=bad]": {true, true}, "[success=1]": {true, true},
	} {
		if MayEnd("account "+control+" pam_x.so", "account") != want.account ||
			MayEnd("session "+control+" pam_x.so", "session") != want.session {
			t.Errorf("%s: want %+v", control, want)
		}
	}
}

func TestPAMLinesThatJumpToPAMSystemdAreDetected(t *testing.T) {
	for before, want := range map[string]int{
		"session [success=1] a.so\n":                                            1,
		"-Session [success=ok \\\n default=1] a.so\n":                           1,
		"session [success=2] a.so\n#\nauth required b.so\nsession substack c\n": 1,
		"session [success=2] a.so\n":                                            0,
		"session [success=1] a.so\nsession optional b.so\n":                     0,
		"session [success=2] a.so\n@include unknown\n":                          0,
		"session optional a.so [n=1]\n":                                         0,
		"auth [success=1] a.so\n":                                               0,
	} {
		if got := JumpsToSystemd(before + InsideLine + "session optional pam_systemd.so\n"); len(got) != want {
			t.Errorf("%q: %q", before, got)
		}
	}
}
