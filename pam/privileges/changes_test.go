package privileges

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func lines(changes []Change) []string {
	var all []string
	for _, c := range changes {
		all = append(all, c.Line())
	}
	return all
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// scanAfter scans the machine as `pim-hostd surface` does, with previous as the earlier snapshot.
func scanAfter(t *testing.T, m Machine, previous Snapshot) Scan {
	t.Helper()
	began := m.Now()
	p, err := m.WithOrigins(t.Context(), takeSnapshot(t, m), previous)
	must(t, err)
	writes, err := ReadOwnWrites(m.path("own-writes.json"))
	must(t, err)
	writes = append(writes, m.SetupWrites(p)...)
	return Scan{Snapshot: p, Began: began, OwnWrites: writes, ServiceLines: m.ServiceLines()}
}

func TestOnlyChangesMadeByEnforceItselfAreNotReported(t *testing.T) {
	const deny, rule = "/etc/cron.deny", "/etc/doas.conf"
	// Each letter is a step. e: enforce adds a line; E: so does it, while the holder plants a rule; h: the holder adds a
	// line; u: the holder undoes all; s: the window begins; w: an hour passes.
	for steps, want := range map[string]string{"se": "", "see": "", "ese": "", "ewuws": "", "she": deny, "seh": deny,
		"sehe": deny, "seu": deny, "sE": rule} {
		m := testMachine(t)
		now := time.Now()
		m.Now = func() time.Time { now = now.Add(time.Second); return now }
		text := ""
		write := func(next string) { text = next; writeFile(t, m, deny, text, 0o644) }
		write("")
		var before Snapshot
		for _, step := range steps {
			switch step {
			case 'e', 'E':
				save := m.WatchOwnWrites(t.Context(), m.path("own-writes.json"), func(path string, _ bool) bool { return path == deny })
				write(text + "postgres\n")
				if step == 'E' {
					writeFile(t, m, rule, "x", 0o440)
				}
				must(t, save())
			case 'h':
				write(text + "mine\n")
			case 'u':
				write("")
			case 'w':
				now = now.Add(time.Hour)
			case 's':
				before = scanAfter(t, m, Snapshot{}).Snapshot
			}
		}
		var got []string
		for _, c := range scanAfter(t, m, before).Since(before) {
			got = append(got, c.Subject)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %q", steps, got, want)
		}
	}
}

func TestShellStartupFilesNewlyWatchedByPolicyAreNotReportedAsChanges(t *testing.T) {
	m := testMachine(t)
	first := scanAfter(t, m, Snapshot{}).Snapshot
	m.GrantOnly = []string{"alice"}
	second := scanAfter(t, m, first)
	third := scanAfter(t, m, second.Snapshot)
	m.GrantOnly = nil
	if got := slices.Concat(third.Since(first), scanAfter(t, m, third.Snapshot).Since(third.Snapshot)); got != nil {
		t.Errorf("%q", lines(got))
	}
	m.GrantOnly = []string{"alice"}
	writeFile(t, m, "/home/alice/.bashrc", "mine", 0o644)
	if got := scanAfter(t, m, third.Snapshot).Since(first); len(got) != 1 {
		t.Errorf("after an edit: %q", lines(got))
	}
}

func TestTemporarilyMovedHomeDoesNotHideNewShellStartupFile(t *testing.T) {
	for home, planted := range map[string]string{"/home/away": "/home/alice/.zshenv", "/etc": "/etc/profile.d/mine.sh"} {
		m := testMachine(t)
		m.GrantOnly = []string{"alice"}
		passwd, err := os.ReadFile(m.path("/etc/passwd"))
		must(t, err)
		before := scanAfter(t, m, Snapshot{}).Snapshot
		writeFile(t, m, "/etc/passwd", strings.Replace(string(passwd), "/home/alice", home, 1), 0o644)
		writeFile(t, m, planted, "mine", 0o644)
		between := scanAfter(t, m, before).Snapshot
		writeFile(t, m, "/etc/passwd", string(passwd), 0o644)
		if got := scanAfter(t, m, between).Since(before); len(got) == 0 || got[len(got)-1].Subject != planted {
			t.Errorf("%s: %q", home, lines(got))
		}
	}
}

func TestChangeIsAttributedOnlyToUIDsThatCouldHaveMadeIt(t *testing.T) {
	state := func(kind Kind, detail string) State { return State{kind, "m", detail, parseAccess(detail)} }
	for c, want := range map[Change]bool{
		{"/etc/sudoers.d/a", State{}, state(sudoRules, "mode 0440")}:                         false,
		{"/etc/passwd:toor", State{}, state("account", "uid 0")}:                             false,
		{"/tmp/sh", State{}, state(setuidFile, "mode 4777")}:                                 false,
		{"/home/bob/.ssh/authorized_keys", State{}, state("keys", "mode 0600 of 1001:1001")}: false,
		{"/home/pg/.ssh/authorized_keys", State{}, state("keys", "mode 0600 of 110:110")}:    true,
		{"/home/pg/.ssh/authorized_keys", State{}, state("keys", "link to /tmp/k")}:          true,
		{"/home/pg/.profile", state(startFile, "mode 0644"), State{}}:                        true,
		{"/etc/cron.d/a", state("cron", "mode 0666"), state("cron", "mode 0666")}:            true,
		{"/etc/shadow:pg", state("password", "set"), state("password", "set")}:               true,
	} {
		if c.IsPossibleFor([]uint32{110}) != want || !c.IsPossibleFor([]uint32{110, 0}) {
			t.Errorf("%s: want %v", c.Line(), want)
		}
	}
}

// rpmList is sample output of the command configfiles.Packages.ListFiles, in the format of rpm 4.18.
const rpmList = "package tool.noarch 1-1\n /usr/lib/tool\n" +
	"6b86b273ff34fce19d6b804eff5a3f5747ada4eaa22f1d49c01e52ddb7875b4b /usr/bin/a tool\npackage gpg-pubkey.(none) a-b\n"

func TestFileIsComparedWithDigestFromItsRPM(t *testing.T) {
	m := testMachine(t)
	db := packageDB{map[string]Package{}, map[string]packagedFile{}}
	db.addRPM(rpmList)
	for content, want := range map[string]bool{"1": true, "2": false} {
		writeFile(t, m, "/usr/bin/a tool", content, 0o755)
		o, file, digest := m.origin(db, "/usr/bin/a tool")
		if db.packages[o.Package].Version != "1-1" || hasDigest(m.path(file), digest) != want {
			t.Errorf("%s: %+v in %+v", content, o, db)
		}
	}
}

func FuzzPackageDB(f *testing.F) {
	f.Add(rpmList, "")
	f.Add("Package: a\nVersion: 1\nConffiles:\n /etc/a 00\n", "/etc/a\n00  usr/bin/a\n")
	f.Fuzz(func(t *testing.T, status, list string) {
		db := packageDB{map[string]Package{}, map[string]packagedFile{}}
		db.addRPM(status)
		db.addDpkg("a", parseDpkgStatus(status)["a"], list, list)
		for name, p := range db.packages {
			if text := name + p.Version; text != strings.ToValidUTF8(text, "") {
				t.Errorf("JSON cannot hold %q", text)
			}
		}
	})
}
