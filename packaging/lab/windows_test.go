//go:build lab && platforms

package lab

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/testcache"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest/enroltest"
)

const (
	windowsSSH    = "/usr/local/bin/windows-ssh.sh" // a substitute for Windows' ssh: see testdata/winssh
	windowsClient = `C:\Program Files\pim-ssh\pim-ssh.exe`
)

func buildForWindows(t *testing.T, pkg string) []byte {
	t.Helper()
	program := filepath.Join(t.TempDir(), "program.exe")
	build := testcache.Build{Source: top, Env: []string{"CGO_ENABLED=0", "GOOS=windows", "GOARCH=amd64"}}
	if err := build.Compile(program, pkg); err != nil {
		t.Fatal(err)
	}
	return read(t, program)
}

// windowsPC is one user's Windows computer, simulated by a Wine prefix on desk.
type windowsPC struct {
	lab                   *labtest.Lab
	user, prefix, profile string
}

func newWindowsPC(t *testing.T, lab *labtest.Lab, user string, client, ssh []byte) windowsPC {
	prefix := "/srv/wine/" + user
	pc := windowsPC{lab, user, prefix, prefix + "/drive_c/users/" + user}
	lab.Exec(t, "desk", "install", "-d", "-o", user, prefix).Want(t, 0)
	lab.ExecAs(t, "desk", user, "env", "WINEPREFIX="+prefix, "sh", "-ec", `umask 077; cd "$WINEPREFIX"; exec >log 2>&1
		wineserver -p
		WINEDLLOVERRIDES=mscoree,mshtml= wineboot -i
		mkdir links "drive_c/users/$USER/.ssh"
		cp -p ~/.ssh/id_ed25519* "drive_c/users/$USER/.ssh"
		ln -s "$PWD/drive_c" links/C:`).Want(t, 0)
	lab.Put(t, "desk", prefix+"/drive_c/Program Files/pim-ssh/pim-ssh.exe", 0o755, client)
	lab.Put(t, "desk", prefix+"/drive_c/windows/ssh.exe", 0o755, ssh)
	return pc
}

// command wraps a command so that it runs in the user's Windows profile, without their Linux ssh-agent. The umask
// replaces the profile's access list, which Wine does not have.
func (pc windowsPC) command(words ...string) []string {
	return append([]string{"sh", "-c", `umask 077; cd "$0"; exec env "$@"`, pc.profile,
		"WINEDEBUG=-all", "WINEPREFIX=" + pc.prefix}, words...)
}

func (pc windowsPC) run(t *testing.T, words ...string) labtest.Result {
	t.Helper()
	return pc.lab.ExecAs(t, "desk", pc.user, pc.command(words...)...)
}

// windowsTrouble matches doubled backslashes and Windows' own errors, which some commands print only as a warning.
var windowsTrouble = regexp.MustCompile(`(?i)C:\\\\|access (is )?denied|sharing violation|does not read`)

// pim runs the Windows client with the arguments in line, and returns its stdout. The command must succeed.
func (pc windowsPC) pim(t *testing.T, line string) string {
	t.Helper()
	got := pc.run(t, append([]string{"wine", windowsClient}, strings.Fields(line)...)...)
	if (got.Code != 0 && got.Code != labtest.ExitIncomplete) || windowsTrouble.MatchString(got.Out+got.Err) {
		t.Errorf("%s> pim-ssh %s: exit %d\n%.2000s%s", pc.user, line, got.Code, got.Out, got.Err)
	}
	return strings.TrimSpace(got.Out)
}

// begin starts the Windows client in the background.
func (pc windowsPC) begin(t *testing.T, line string) *labtest.Session {
	command := pc.command(append([]string{"wine", windowsClient}, strings.Fields(line)...)...)
	return pc.lab.BeginLab(t, append([]string{"exec", "desk", "--as", pc.user, "--"}, command...)...)
}

// windowsCompany has one broker, the real host db1, and 299 hosts that are only enrolled. dave is its admin.
type windowsCompany struct {
	*guideReader
	dave, alice windowsPC
}

const windowsFleet = 300

func TestWindowsClientWorksUnderWine(t *testing.T) {
	parallel(t)
	client := buildForWindows(t, "./cmd/pim-ssh")
	ssh := buildForWindows(t, "./packaging/lab/testdata/winssh")
	debs := packages(t)
	r := newGuideReader(t, labtest.Up(t, "--bare", "--hosts", "1", "--system", "desk=wine"))
	r.givePackages(t, debs, "b1", "db1")
	r.Exec(t, "b1", "sh", "-c", "dpkg -i pim-ssh-broker_*.deb").Want(t, 0)
	r.Exec(t, "db1", "sh", "-c", "dpkg -i pim-ssh-host_*.deb pim-ssh_*.deb").Want(t, 0)
	r.Put(t, "desk", windowsSSH, 0o755, read(t, filepath.Join(top, "packaging/lab/testdata/winssh/windows-ssh.sh")))
	r.Exec(t, "desk", "rm", "/etc/ssh/ssh_known_hosts").Want(t, 0) // only pim-ssh tells ssh the host's key
	c := windowsCompany{r, newWindowsPC(t, r.Lab, "dave", client, ssh), newWindowsPC(t, r.Lab, "alice", client, ssh)}

	runStep(t, "init and 300 hosts", c.setUp)
	runStep(t, "an invitation", c.invite)
	t.Run("everyday commands", c.everyday)
	t.Run("access lists", c.accessLists)
	t.Run("several commands at once", c.atOnce)
	t.Run("the web interface", c.web)
	t.Run("admin commands", c.administer)
}

var anyJoinCode = regexp.MustCompile(`pim1\.\S+`)

func (c windowsCompany) setUp(t *testing.T) {
	setup := c.Exec(t, "b1", "pim-brokerd", "setup", "--address", "b1:7443").Want(t, 0).Out
	c.dave.pim(t, "init --yes "+anyJoinCode.FindString(setup))
	join := c.dave.pim(t, "host add db1 --address db1 --address 10.77.0.21")
	c.Exec(t, "db1", "pim-hostd", "join", anyJoinCode.FindString(join), "--enforce").Want(t, 0)
	c.AwaitSSHD(t, "db1")

	var list []byte
	for n := 1; n < windowsFleet; n++ {
		list = fmt.Appendf(list, "node%03d tier=web\r\n", n)
	}
	c.Put(t, "desk", c.dave.profile+"/hosts.txt", 0o644, list)
	c.dave.pim(t, "host token --from hosts.txt --out tokens")
	if err := enroltest.WithTokens(t, c.Tree(t, "desk")+c.dave.profile+"/tokens", api.Config{Dial: c.Dial}); err != nil {
		t.Fatal(err)
	}
	c.dave.wantWholeFleet(t)
}

// wantWholeFleet checks that the client lists all hosts, and that plain ssh knows the last of them.
func (pc windowsPC) wantWholeFleet(t *testing.T) {
	t.Helper()
	if listed := strings.Count(pc.pim(t, "host list --json"), "\n") + 1; listed != windowsFleet {
		t.Errorf("%s sees %d hosts", pc.user, listed)
	}
	if got := pc.run(t, windowsSSH, "root@node299", "true"); !strings.Contains(got.Err, "pim-ssh request root@node299") {
		t.Errorf("without a grant, ssh does not say what to type:\n%s", got.Err)
	}
}

func (c windowsCompany) invite(t *testing.T) {
	code := anyJoinCode.FindString(c.dave.pim(t, "user add alice --yes --no-wait"))
	login := c.alice.begin(t, "login --yes "+code)
	login.Expect(t, "waiting for dave", timeout)
	c.dave.pim(t, "user add alice --yes")
	if got := login.Wait(t, timeout).Want(t, 0); windowsTrouble.MatchString(got.Out) {
		t.Errorf("login says:\n%s", got.Out)
	}
	c.dave.pim(t, `policy edit --yes roles.root.approvals={"count":1,"from":["alice","dave"]} roles.root.longest=4h`)
	c.alice.wantWholeFleet(t)
}

func (c windowsCompany) everyday(t *testing.T) {
	id := c.alice.pim(t, "request root@db1 --for 1h --why Windows --no-wait")
	c.dave.pim(t, "inbox")
	c.dave.pim(t, "approve --yes "+id)
	wait.Within(t, "a login", timeout, func() bool { return c.alice.run(t, windowsSSH, "root@db1", "true").Code == 0 })
	for _, shell := range []string{"cmd", "sh"} {
		for _, destination := range []string{"root@db1", "root@10.77.0.21"} {
			c.alice.run(t, "sh", "-c", "rm -f AppData/Local/pim-ssh/logins/*").Want(t, 0)
			if got := c.alice.run(t, "MATCH_SHELL="+shell, windowsSSH, destination, "id -un"); got.Out != "root\n" {
				t.Errorf("ssh %s by %s:\n%s%s", destination, shell, got.Out, got.Err)
			}
		}
	}
	if printed := c.Get(t, "desk", c.alice.prefix+"/match.out"); len(printed) > 0 {
		t.Errorf("pim-ssh match wrote into ssh's output: %q", printed)
	}
	for _, line := range []string{"status", "status " + id, "roles", "explain root@db1", "account whoami", "access list"} {
		c.alice.pim(t, line)
	}
	c.dave.pim(t, "deny --yes --why enough "+c.alice.pim(t, "extend --for 1h --why more --no-wait "+id))

	c.alice.pim(t, "login --remove")
	if config := c.Get(t, "desk", c.alice.profile+"/.ssh/config"); len(config) > 0 {
		t.Errorf("left in ssh_config: %s", config)
	}
	if got := c.alice.pim(t, "access ssh root@db1 whoami"); got != "root" {
		t.Errorf("pim-ssh access ssh prints %q", got)
	}
	c.alice.pim(t, "login --setup --no-sso")
	c.alice.pim(t, "cancel --wait 1m "+id)
	c.alice.run(t, windowsSSH, "root@db1", "true").Refused(t)
	c.alice.pim(t, "account logout")
}

// accessLists checks that login removes other users' access to the client's folders. Wine stores the entry for Everyone
// as the mode's bits for others. It cannot show that an access list is protected, because it always adds the parent's
// entries.
func (c windowsCompany) accessLists(t *testing.T) {
	const folders = "AppData/Local/Temp/pim-ssh AppData/Local/pim-ssh"
	c.dave.run(t, "sh", "-c", "chmod o+rwx "+folders).Want(t, 0)
	c.dave.pim(t, "login --setup")
	if open := c.dave.run(t, "sh", "-c", "find "+folders+" -maxdepth 0 -perm /o=rwx").Want(t, 0).Out; open != "" {
		t.Errorf("every account can still use:\n%s", open)
	}
}

// atOnce runs many commands concurrently, so that some replace files that others are reading. No change may be lost.
func (c windowsCompany) atOnce(t *testing.T) {
	var commands sync.WaitGroup
	for n := range 4 {
		commands.Go(func() { c.dave.pim(t, fmt.Sprintf("host label node10%d rack=a --yes", n)) })
		commands.Go(func() { c.dave.pim(t, fmt.Sprintf("host remove node20%d --why old --yes", n)) })
		commands.Go(func() { c.dave.pim(t, "host list") })
	}
	commands.Wait()
	if list := c.dave.pim(t, "host list"); strings.Count(list, "rack=a") != 4 || strings.Contains(list, "node203") {
		t.Errorf("a change was lost:\n%s", list)
	}
}

func (c windowsCompany) web(t *testing.T) {
	web := c.dave.begin(t, "web --no-browser")
	defer web.End()
	web.Expect(t, "do not share", timeout)
	url := regexp.MustCompile(`http://127.0.0.1:(\d+)(\S+)`).FindStringSubmatch(web.Output())
	wait.Within(t, "the page of hosts", timeout, func() bool {
		const get = `printf 'GET %shosts HTTP/1.0\r\nHost: 127.0.0.1:%s\r\n\r\n' "$1" "$0" | nc 127.0.0.1 "$0"`
		return strings.Contains(c.dave.run(t, "sh", "-c", get, url[1], url[2]).Out, "node001")
	})
}

func (c windowsCompany) administer(t *testing.T) {
	id := c.alice.pim(t, "request root@db1 --why again --no-wait")
	c.dave.run(t, "mkdir", "backups").Want(t, 0)
	key := c.dave.pim(t, "audit keygen backup.key")
	if got := c.dave.run(t, "wine", windowsClient, "cluster", "backup", `missing\`, "--to", key); !strings.Contains(got.Err, "mkdir") {
		t.Errorf("a backup to a missing directory:\n%s", got.Err)
	}
	for _, line := range []string{
		"approve --yes " + id, "revoke --why test --wait 1m " + id,
		"host list --reset", "host show node150",
		"policy show", "policy log", "policy status", "policy renew --yes",
		"audit verify", "audit list", "audit grants", "audit show " + id, "audit report", "audit standing --host db1",
		"audit evidence --out evidence " + id,
		"cluster status", "cluster backup whole.backup --to " + key,
		`cluster backup backups\ --to ` + key, "alerts",
		"breakglass keygen c1 --no-passphrase", "breakglass kit --dir kit",
		"user list", "policy edit --yes roles.root.approvals=none roles.root.plain_key=true",
		"block alice --why left", "user remove alice --yes",
		`cluster backup backups\ --to ` + key,
		"host address node150 node150:2222 --allow-unreachable --allow-unreadable --yes",
		"account logout", "doctor",
	} {
		c.dave.pim(t, line)
	}

	recoveryKey := c.dave.profile + "/AppData/Roaming/pim-ssh/recovery-key"
	c.dave.run(t, "chmod", "g=", recoveryKey).Want(t, 0) // Wine stores the user's entry in an access list as the group's bits too
	c.dave.run(t, windowsSSH, "-i", recoveryKey, "breakglass@db1", "sudo true").Want(t, 0)
}
