package finding

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// subjects has one Subject for each case that the function meaning distinguishes.
var subjects = []Subject{"", AboutPrincipals, AboutServiceAccount, AboutLoginSessions, AboutRoot, AboutOthersFiles,
	AboutSkippedLine, "pam_session", "sshd", "sudo", "sudo-i"}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// declared returns the name of the Go constant for each finding ID in id.go.
func declared(t *testing.T) map[ID]string {
	names := map[ID]string{}
	for _, m := range regexp.MustCompile(`(\w+) +ID = "(\w+)"`).FindAllStringSubmatch(read(t, "id.go"), -1) {
		names[ID(m[2])] = m[1]
	}
	if len(names) < 80 {
		t.Fatalf("only %d ids are declared", len(names))
	}
	return names
}

// Each id has a meaning and is raised somewhere, and nothing raises an id by a string of its own.
func TestEveryFindingIDIsDeclaredExplainedAndRaised(t *testing.T) {
	files, _ := filepath.Glob("../*/*.go") // the patterns are valid
	nested, _ := filepath.Glob("../*/*/*.go")
	var sources strings.Builder
	for _, file := range append(files, nested...) {
		if !strings.HasSuffix(file, "_test.go") && !strings.HasPrefix(file, "../finding/") {
			sources.WriteString(read(t, file))
		}
	}
	names := declared(t)
	meanings := read(t, "meaning.go")
	for id, name := range names {
		if !regexp.MustCompile(`\b` + name + `[,:]`).MatchString(meanings) {
			t.Errorf("%s has no case in meaning.go", name)
		}
		if !strings.Contains(sources.String(), "finding."+name) && !strings.Contains(sources.String(), `"`+string(id)+`"`) {
			t.Errorf("nothing raises %s", id)
		}
	}
	for _, m := range regexp.MustCompile(`(?:Finding\{+\s*ID: |finding\.New\(|finding\.ID\()"(\w+)"`).FindAllStringSubmatch(sources.String(), -1) {
		if names[ID(m[1])] == "" {
			t.Errorf("%s is raised, but id.go lacks it", m[1])
		}
	}
}

func TestFindingIDAndSubjectDecideWhichAccessIsBlocked(t *testing.T) {
	for _, c := range []struct {
		id    ID
		about Subject
		want  Parts
	}{
		{PAMNotCalled, "sudo", "sudo_rules"},
		{PAMNotCalled, "sshd", "logins groups"},
		{PAMNotCalled, "cron", "groups"},
		{PAMCommon, AboutLoginSessions, "logins"},
		{PAMCommon, "", ""},
		{SSHDOverruled, AboutPrincipals, "logins"},
		{SSHDOverruled, "", ""},
		{SudoersRuleBehindDeny, "", "sudo"},
		{SudoersRuleBehindDeny, AboutServiceAccount, ""},
		{"of_a_later_version", "", ""}, // must not lock anybody out
	} {
		if got := NewAbout(c.about, c.id, "", "", ""); got.Withholds != c.want || !got.IsBypass() {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

// Root cannot accept a finding under which our own certificates or rules give more than a grant says.
func TestFindingsThatWidenGrantsCannotBeAccepted(t *testing.T) {
	for id := range declared(t) {
		for _, about := range subjects {
			if f := NewAbout(about, id, FromSomeAddresses, "", ""); f.Kind == Widens && (f.IsAcceptable() || f.Withholds == "") {
				t.Errorf("%+v", f)
			}
		}
	}
}

func TestHostYAMLCanAcceptOnlyCertainFindings(t *testing.T) {
	for _, c := range []struct {
		id    ID
		where string
		want  bool
	}{
		{FileMode, "", true}, {ConsoleClosed, "", true}, {SSHDPort, "", true}, {UserServices, "", true},
		{SSHDSpecialFile, "", true}, {BreakglassSSHD, FromSomeAddresses, true}, {BreakglassSSHD, "sshd", false},
		{FileChanged, "", false},
	} {
		if New(c.id, c.where, "", "").IsAcceptable() != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestKindOfAFindingDecidesWhetherItIsABypassAndCanBeRepaired(t *testing.T) {
	for kind, want := range map[Kind]struct{ bypass, repairable bool }{
		Written: {true, true}, Restorable: {false, true}, Widens: {true, false}, OtherWay: {true, false},
		Unread: {}, Unfit: {}, Connection: {},
	} {
		f := Finding{Kind: kind}
		if f.IsBypass() != want.bypass || f.IsRepairable() != want.repairable ||
			(Finding{Kind: kind, Accepted: true}).IsBypass() {
			t.Errorf("%s: want %+v, and no bypass once it is accepted", kind, want)
		}
	}
}

func TestRootsUserServicesBlockNoGrant(t *testing.T) {
	if f := NewAbout(AboutRoot, UserServices, "root", "", ""); f.Withholds != "" {
		t.Errorf("%+v", f)
	}
}

func TestFindingAffectsRecordingOnlyForItsOwnAccountAndKindOfSession(t *testing.T) {
	all := New(RecorderOverruled, "sshd", "", "")
	one := all
	one.Account = "postgres"
	if !all.BreaksRecording(RecordedLogins, "root") || all.BreaksRecording(RecordedSudo, "root") ||
		!one.BreaksRecording(RecordedLogins, "root", "postgres") || one.BreaksRecording(RecordedLogins, "root") {
		t.Error("BreaksRecording is wrong")
	}
}
