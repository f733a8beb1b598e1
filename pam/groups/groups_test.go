//go:build root

package groups

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

const groupFile = "root:x:0:\nwww:x:61133:\ndocker:x:61135:\nhelpers:x:61135:\nheaven:x:0:\nstaff:x:61136:alice\n"

const aliceUID = 61501

func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
}

// newMachine returns a Memberships in a temporary directory, with a fake name service that reads userdb files as
// nss-systemd does.
func newMachine(t *testing.T) *Memberships {
	t.Helper()
	dir := t.TempDir()
	n := NameService{Getent: dir + "/getent", ID: dir + "/id", Switch: dir + "/nsswitch.conf", Cache: dir + "/nscd",
		UserDB: dir + "/userdb"}
	write(t, dir+"/group", groupFile, 0o644)
	write(t, n.Switch, "passwd: files systemd\ngroup:\tfiles systemd # by hand\n", 0o644)
	write(t, n.Getent, "#!/bin/sh\ngrep \"^$2:\" "+dir+"/group\n", 0o755)
	write(t, n.ID, fmt.Sprintf(`#!/bin/sh
while IFS=: read -r name _ gid users; do
	case ,$users, in *,"$3",*) echo "$gid" ;; esac
	[ -f "%s/$3:$name.membership" ] && echo "$gid"
done <%s/group
true
`, n.UserDB, dir), 0o755)
	r := &Memberships{RunDir: dir, Names: n, Log: slog.New(slog.DiscardHandler),
		Lookup:   lookUp,
		IsShared: func(account statement.Account) bool { return account == "postgres" }}
	if err := r.Prepare(); err != nil {
		t.Fatal(err)
	}
	return r
}

// members lists the userdb files as ACCOUNT:GROUP.
func members(r *Memberships) string {
	files, _ := filepath.Glob(r.Names.UserDB + "/*")
	return strings.NewReplacer(r.Names.UserDB+"/", "", ".membership", "").Replace(strings.Join(files, " "))
}

func getentPrints(line string) func(NameService) error {
	return func(n NameService) error { return os.WriteFile(n.Getent, []byte("#!/bin/sh\necho "+line+"\n"), 0) }
}

func lookUp(account statement.Account) (uint32, error) {
	uid, found := map[statement.Account]uint32{"alice": aliceUID, "toor": 0}[account]
	if !found {
		return 0, system.ErrNoAccount
	}
	return uid, nil
}

func TestGroupIsRefusedIfItIsMissingEquivalentToRootOrAlreadyHeld(t *testing.T) {
	for sentence, c := range map[string]struct {
		groups         []policy.UnixGroup
		account        statement.Account
		rootEquivalent bool
		spoil          func(NameService) error
		want, given    string
	}{
		"a group that is missing":          {groups: []policy.UnixGroup{"gone", "www"}, want: "no such group on this host: gone", given: "alice:www"},
		"gid 0 by another name":            {groups: []policy.UnixGroup{"heaven", "www"}, want: "heaven is equivalent to root", given: "alice:www"},
		"docker's gid by another name":     {groups: []policy.UnixGroup{"helpers"}, want: "it has the same gid as docker"},
		"one that equals root, as meant":   {groups: []policy.UnixGroup{"docker"}, rootEquivalent: true, given: "alice:docker"},
		"one that the account has already": {groups: []policy.UnixGroup{"staff", "www"}, want: "gpasswd --delete alice staff", given: "alice:www"},
		"a shared account":                 {account: "postgres", want: "an account that a role shares"},
		"a name service without systemd": {want: "install nss-systemd",
			spoil: func(n NameService) error { return os.WriteFile(n.Switch, []byte("group: files\n"), 0) }},
		"a name service with a directory": {want: "change the line to: group: sss files systemd",
			spoil: func(n NameService) error { return os.WriteFile(n.Switch, []byte("group: sss files\n"), 0) }},
		"another line for initgroups": {want: "initgroups: files", spoil: func(n NameService) error {
			return os.WriteFile(n.Switch, []byte("group: files systemd\ninitgroups: files\n"), 0)
		}},
		"a name service that ignores userdb": {want: "ignores the userdb file", given: "alice:www", // the caller removes it
			spoil: func(n NameService) error { return os.WriteFile(n.ID, []byte("#!/bin/sh\n"), 0) }},
		"a cache that would remember": {want: "systemctl disable --now nscd",
			spoil: func(n NameService) error { return os.WriteFile(n.Cache, nil, 0o600) }},
		"a directory that others can write": {want: "only root can write",
			spoil: func(n NameService) error { return errors.Join(os.Mkdir(n.UserDB, 0o777), os.Chmod(n.UserDB, 0o777)) }},
		"a directory of another user": {want: "only root can write",
			spoil: func(n NameService) error {
				return errors.Join(os.Mkdir(n.UserDB, 0o755), os.Chown(n.UserDB, aliceUID, 0))
			}},
		"a file in the directory's place": {want: "only root can write",
			spoil: func(n NameService) error { return os.WriteFile(n.UserDB, nil, 0o644) }},
		"a userdb file that cannot be written": {want: "www.membership", given: "alice:www",
			spoil: func(n NameService) error { return os.MkdirAll(n.userDBFile("alice", "www")+"/x", 0o755) }},
		"systemd first, and not for hosts": {given: "alice:www", spoil: func(n NameService) error {
			return os.WriteFile(n.Switch, []byte("hosts: dns\ngroup: systemd files\n"), 0)
		}},
		"an invalid account":         {account: "../alice", want: "only a user's own account"},
		"an invalid group":           {groups: []policy.UnixGroup{"w.w"}, want: "invalid group name"},
		"an unknown account":         {account: "ghost", want: "useradd -m ghost"},
		"uid 0":                      {account: "toor", want: "has uid 0"},
		"another group's line":       {want: "a different group", spoil: getentPrints("root:x:0:")},
		"a short line":               {want: "a different group", spoil: getentPrints("www:x")},
		"a gid that is no number":    {want: "invalid syntax", spoil: getentPrints("www:x:y")},
		"gid 0 without a group root": {want: "its gid is 0", spoil: getentPrints("www:x:0:")},
		"groups that cannot be listed": {want: "exit status 1",
			spoil: func(n NameService) error { return os.WriteFile(n.ID, []byte("#!/bin/sh\nexit 1\n"), 0) }},
		"groups that are no numbers": {want: "invalid syntax",
			spoil: func(n NameService) error { return os.WriteFile(n.ID, []byte("#!/bin/sh\necho www\n"), 0) }},
		"a link in the directory's place": {want: "only root can write",
			spoil: func(n NameService) error { return os.Symlink(t.TempDir(), n.UserDB) }},
	} {
		t.Run(sentence, func(t *testing.T) {
			r := newMachine(t)
			if c.spoil != nil {
				if err := c.spoil(r.Names); err != nil {
					t.Fatal(err)
				}
			}
			if c.groups == nil {
				c.groups = []policy.UnixGroup{"www"}
			}
			m, err := r.Resolve(t.Context(), broker.Grant{Account: cmp.Or(c.account, "alice"), Groups: c.groups,
				RootEquivalent: c.rootEquivalent})
			if len(m.Groups) > 0 {
				err = errors.Join(err, r.Add(t.Context(), "one", m))
			}
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) || members(r) != c.given {
				t.Errorf("%v, members %q; want %q, members %q", err, members(r), c.want, c.given)
			}
		})
	}
}

var www = Membership{Account: "alice", UID: aliceUID, Groups: []Group{{"www", 61133}}}

func TestMembershipEndsWithItsLastGrant(t *testing.T) {
	r := newMachine(t)
	if err := errors.Join(r.Add(t.Context(), "one", www), r.Add(t.Context(), "two", www)); err != nil {
		t.Fatal(err)
	}
	if m, err := r.Resolve(t.Context(), broker.Grant{Account: "alice", Groups: []policy.UnixGroup{"www"}}); err != nil {
		t.Errorf("a third grant gets %+v: %v", m, err)
	}
	if m := r.FindMembership(t.Context(), "one"); !reflect.DeepEqual(m, www) {
		t.Errorf("the files say %+v", m)
	}
	if err := Run(t.Context(), r.RemoveCommand("one", www)); err != nil || members(r) != "alice:www" {
		t.Errorf("after the first: %q, %v", members(r), err)
	}
	if err := Run(t.Context(), r.RemoveCommand("two", www)); err != nil || members(r) != "" {
		t.Errorf("after the last: %q, %v", members(r), err)
	}
	if r.FilesExist(www) {
		t.Error("its files still count as existing")
	}
}

// The file behind a link in the place of a userdb file stays as it is.
func TestLinkInPlaceOfAUserDBFileIsReplaced(t *testing.T) {
	r := newMachine(t)
	other := filepath.Join(t.TempDir(), "other")
	write(t, other, "theirs", 0o600)
	if err := errors.Join(os.Mkdir(r.Names.UserDB, 0o755), os.Symlink(other, r.Names.userDBFile("alice", "www"))); err != nil {
		t.Fatal(err)
	}
	if r.FilesExist(www) {
		t.Error("a link counts as our file")
	}
	err := r.Add(t.Context(), "one", www)
	if text, _ := os.ReadFile(other); err != nil || string(text) != "theirs" || !r.FilesExist(www) {
		t.Errorf("%q, %v", text, err)
	}
}

// The command of the timers kills every process of the account with the group, and no other process.
func TestKillCommandKillsOnlyProcessesWithTheGroup(t *testing.T) {
	want := map[*exec.Cmd]syscall.Signal{start(t, aliceUID, aliceUID, 61132, 61133): syscall.SIGKILL,
		start(t, aliceUID+1, aliceUID, 61133): syscall.SIGTERM, start(t, aliceUID, aliceUID, 6113,
			611330): syscall.SIGTERM}
	command := newMachine(t).KillCommand(www)
	if _, err := system.Run(t.Context(), nil, command[0], command[1:]...); err != nil {
		t.Fatal(err)
	}
	wantEndedBy(t, want)
}

func start(t *testing.T, uid, gid uint32, groups ...uint32) *exec.Cmd {
	cmd := exec.Command("sleep", "600")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: gid, Groups: groups}}
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return cmd
}

func wantEndedBy(t *testing.T, want map[*exec.Cmd]syscall.Signal) {
	t.Helper()
	for cmd, signal := range want {
		_ = cmd.Process.Signal(syscall.SIGTERM) // end the processes that the code under test did not kill
		_ = cmd.Wait()
		if got := cmd.ProcessState.Sys().(syscall.WaitStatus).Signal(); got != signal {
			t.Errorf("%+v ended by %v, want %v", cmd.SysProcAttr.Credential, got, signal)
		}
	}
}

// systemd and the agent run a script again only if it fails. So it must fail if any of its programs cannot start, as on
// a machine without free pids or memory.
func TestGroupCleanupScriptsFailIfAnyProgramCannotStart(t *testing.T) {
	programs := []string{"rm", "rmdir", "xargs", "grep", "sed", "sort"}
	for _, missing := range programs {
		r := newMachine(t)
		bin := t.TempDir()
		for _, name := range programs {
			path, err := exec.LookPath(name)
			if err == nil && name != missing {
				err = os.Symlink(path, filepath.Join(bin, name))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		line := r.KillCommand(www)
		if strings.HasPrefix(missing, "rm") {
			if err := r.Add(t.Context(), "one", www); err != nil {
				t.Fatal(err)
			}
			line = r.RemoveCommand("one", www)
		}
		cmd := exec.Command(line[0], line[1:]...)
		cmd.Env = []string{"PATH=" + bin}
		if cmd.Run() == nil {
			t.Errorf("%s succeeded without %s", filepath.Base(line[1]), missing)
		}
		if err := Run(t.Context(), line); err != nil || members(r) != "" {
			t.Errorf("the next run after one without %s: %v, members %q", missing, err, members(r))
		}
	}
}
