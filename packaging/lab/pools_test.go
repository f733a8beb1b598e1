//go:build lab && slow

package lab

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// cloudLab has five hosts that have never been booted, each with Debian's cloud-init and our package.
type cloudLab struct {
	*labtest.Lab
	cloud, github *issuertest.Actions
	metadata      string // the address of the fake metadata service, which gives a machine its token
	metadataDown  atomic.Bool
}

// cloudHosts maps each lab machine to the host name under which it enrols. The pool web accepts the cloud's token, and
// the pool app a provisioning key.
var cloudHosts = map[string]string{"db1": "web-i-21", "web1": "web-i-22", "h3": "web-i-23", "h4": "app-h4", "h5": "app-h5"}

// cloudPolicy is a format string for the policy's identity providers, pools and roles. Each pool's `silence` is longer
// than a reboot takes on a busy machine.
const cloudPolicy = `issuers:
  cloud: {url: %q, keys: %q, ca: %q}
  github: {url: %q, keys: %q, ca: %q}
machines:
  web-vm: {issuer: cloud, claims: {sub: web}}
  shop: {issuer: github, claims: {repository_id: 42, ref: refs/heads/main}}
pools:
  web: {by: web-vm, instance: "https://sts.example/.instance_arn", names: "web-*", labels: {tier: web}, networks: [10.77.0.0/24], most: 3, silence: 1m}
  app: {keys: [%q], names: "app-*", labels: {tier: web}, networks: [10.77.0.0/24], most: 3, silence: 1m}
roles:
  web-admin: {hosts: {labels: {tier: web}}, accounts: [postgres], eligible: [alice], approvals: {count: 1, from: [bob]}, longest: 1h, by_label: true}
  release: {hosts: {labels: {tier: web}}, accounts: [deploy], eligible: [shop], approvals: none, trusts: [github], longest: 20m, by_label: true}
`

// TestHostPoolsGuideWorksAsWritten follows pools.md.
func TestHostPoolsGuideWorksAsWritten(t *testing.T) {
	labtest.InstallTrees(t, "cloud")
	parallelFirst(t)
	s := upCloud(t)
	s.setUpDeployment(t)
	s.As(t, "alice", "pim-ssh", "login", "--setup", "--no-sso").Want(t, 0)
	asked := s.As(t, "alice", "pim-ssh", "request", "web-admin@tier=web", "--for", "1h", "--why", "scale-out", "--no-wait").Want(t, 0)
	s.As(t, "bob", "pim-ssh", "approve", "--yes", strings.TrimSpace(asked.Out)).Want(t, 0)
	for machine := range cloudHosts {
		s.Start(t, machine)
	}
	s.awaitHosts(t, "app-h4 app-h5 web-i-21 web-i-22 web-i-23")

	t.Run("a grant from before they existed reaches them", func(t *testing.T) {
		for machine, name := range cloudHosts {
			var got labtest.Result
			wait.Poll(timeout, func() bool { // a host is listed before it has all its grants
				got = s.As(t, "alice", "ssh", "postgres@"+name, "hostname")
				return got.Code == 0
			})
			if got.Want(t, 0).Out != machine+"\n" {
				t.Errorf("%s is %q, want %s", name, got.Out, machine)
			}
		}
		if r := s.As(t, "alice", "ssh", "postgres@web-i-99", "true").Refused(t); !strings.Contains(r.Err, "pool web currently has no host named web-i-99") {
			t.Errorf("ssh to a name that no host has: %s", r.Err)
		}
	})
	t.Run("a pipeline deploys to them", s.deploy)

	session := s.Begin(t, "alice", "ssh", "postgres@web-i-22", "echo begun; exec cat")
	defer session.End()
	session.Expect(t, "begun", time.Minute)
	t.Run("they outlast the provider's key", func(t *testing.T) {
		s.metadataDown.Store(true)
		s.Exec(t, "web1", "pim-hostd", "enrol", "--pool", "--renew").Refused(t)
		s.metadataDown.Store(false)
		s.cloud.Rotate(t)
		s.cloud.Withdraw()
		s.Exec(t, "web1", "pim-hostd", "enrol", "--pool", "--renew").Want(t, 0)
		s.Exec(t, "db1", "systemctl", "stop", "pim-hostd.socket", "pim-hostd").Want(t, 0) // a power cut alone leaves a gap
		s.KillMachine(t, "db1")
		s.Start(t, "db1")
		wait.Within(t, "a token after the reboot", 2*time.Minute, func() bool {
			return strings.Contains(s.events(t), "web-i-21 renews its enrolment")
		})
		if got := s.hosts(t, "erin"); got != "app-h4 app-h5 web-i-21 web-i-22" { // web-i-23 has not renewed
			t.Errorf("somebody who never listed the hosts believes %s", got)
		}
	})
	t.Run("the silent leave, and one that was cut off returns", func(t *testing.T) {
		s.KillMachine(t, "h5")
		s.PowerOff(t, "h4")
		s.CutTo(t, "web1", "b1")
		s.awaitHosts(t, "web-i-21 web-i-23")
		s.awaitVerdict(t, "app-h4", "verified") // it said that it was powering off
		s.awaitVerdict(t, "app-h5", "incomplete")
		s.Start(t, "h4")
		s.cloud.Down()
		s.metadataDown.Store(true)
		s.Heal(t, "web1")
		s.awaitHosts(t, "app-h4 web-i-21 web-i-22 web-i-23")
		session.Type(t, "still here")
		session.Expect(t, "still here", time.Minute)
		s.As(t, "alice", "ssh", "postgres@web-i-22", "true").Want(t, 0)
		for _, want := range []string{"host app-h5 leaves pool app: it stopped reporting", "web-i-22 rejoins pool web"} {
			var events string
			if !wait.Poll(timeout, func() bool { events = s.events(t); return strings.Contains(events, want) }) {
				t.Errorf("want %q in:\n%s", want, events)
			}
		}
		s.As(t, "dave", "pim-ssh", "host", "remove", "app-h5", "--why", "it must not return", "--yes").Want(t, 0)
		alerts := s.As(t, "frank", "pim-ssh", "alerts").Want(t, 0).Out
		if regexp.MustCompile(`host_|reports_missing`).MatchString(alerts) {
			t.Errorf("alerts:\n%s", alerts)
		}
	})
	t.Run("a revision that removes a pool ends its grants", func(t *testing.T) {
		s.As(t, "dave", "sh", "-ec", `sed -i '/^  web: /d' policy.yaml; pim-ssh policy sign policy.yaml --yes; pim-ssh policy propose policy.chain`).Want(t, 0)
		s.awaitHosts(t, "app-h4")
		session.Wait(t, time.Minute)
		s.Exec(t, "web1", "test", "-e", "/var/lib/pim-ssh/enforcing/postgres").Want(t, 0)
		s.As(t, "frank", "pim-ssh", "audit", "verify").Want(t, 0)
	})
}

func upCloud(t *testing.T) *cloudLab {
	flags := []string{"--idle", "--hosts", "5"}
	for machine := range cloudHosts {
		flags = append(flags, "--system", machine+"=cloud")
	}
	s := &cloudLab{Lab: labtest.Up(t, flags...)}
	listen := func() (listener net.Listener) {
		s.Inside(t, func() (err error) {
			listener, err = net.Listen("tcp", labtest.Gateway+":0")
			return err
		})
		return listener
	}
	s.cloud = issuertest.NewActionsOn(t, listen())
	s.github = issuertest.NewActionsOn(t, listen())
	listener := listen()
	s.metadata = listener.Addr().String()
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.metadataDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		from, _, _ := strings.Cut(strings.TrimPrefix(r.RemoteAddr, "10.77.0."), ":")
		io.WriteString(w, s.cloud.Sign(t, issuertest.Claims{"iss": s.cloud.URL, "aud": r.FormValue("audience"), "sub": "web",
			"iat": time.Now().Unix(), "https://sts.example/": issuertest.Claims{"instance_arn": "arn:instance/i-" + from}}))
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return s
}

// setUpDeployment sets up the broker and the users. It prepares the hosts' image with the first policy revision, and
// adds the pools in the second.
func (s *cloudLab) setUpDeployment(t *testing.T) {
	s.Start(t, "b1")
	first := "version: 1\nstewards: {threshold: 1, people: [dave]}\noperators: [dave]\nauditors: [frank]\npeople:\n"
	people := []string{"alice", "bob", "dave", "erin", "frank"}
	for _, user := range people {
		first += fmt.Sprintf("  %s: {keys: [%q]}\n", user, strings.TrimSpace(string(s.Get(t, "desk", "/home/"+user+"/.ssh/id_ed25519.pub"))))
	}
	first += s.Exec(t, "b1", "pim-brokerd", "init", "--name", "b1", "--address", "b1:7443").Want(t, 0).Out
	s.Put(t, "desk", "/srv/first.yaml", 0o644, []byte(first))
	s.As(t, "dave", "sh", "-ec", `ssh-keygen -q -t ed25519 -N '' -f pool.key; pim-ssh policy sign /srv/first.yaml --first --out chain`).Want(t, 0)
	chain := s.Get(t, "desk", "/home/dave/chain")
	s.Put(t, "desk", "/srv/chain", 0o644, chain)
	s.Put(t, "b1", "/root/chain", 0o644, chain)
	s.Exec(t, "b1", "pim-brokerd", "bootstrap", "/root/chain", "--start").Want(t, 0)
	for _, user := range people {
		s.As(t, user, "pim-ssh", "login", "--no-sso", "--quiet", "/srv/chain").Want(t, 0)
	}
	for machine := range cloudHosts {
		s.prepare(t, machine, chain, s.Get(t, "desk", "/home/dave/pool.key"))
	}
	s.Put(t, "desk", "/srv/second.yaml", 0o644, fmt.Appendf([]byte(first), cloudPolicy, s.cloud.URL, s.cloud.KeysURL, s.cloud.CA,
		s.github.URL, s.github.KeysURL, s.github.CA, strings.TrimSpace(string(s.Get(t, "desk", "/home/dave/pool.key.pub")))))
	s.As(t, "dave", "sh", "-ec", `cp /srv/second.yaml policy.yaml; pim-ssh policy sign policy.yaml --yes; pim-ssh policy propose policy.chain`).Want(t, 0)
}

// cloudConfig limits cloud-init to the local seed files, and turns off the steps that do not work in a container.
const cloudConfig = `datasource_list: [NoCloud]
network: {config: disabled}
growpart: {mode: "off"}
resize_rootfs: false
locale: false
apt: {preserve_sources_list: true}
ssh_genkeytypes: [ecdsa, ed25519]
`

// prepare writes the files of the cloud image to a machine that is switched off, with the example cloud-init.yaml as its
// user data.
func (s *cloudLab) prepare(t *testing.T, machine string, chain, key []byte) {
	userData := string(read(t, "../examples/pool/cloud-init.yaml"))
	if strings.HasPrefix(cloudHosts[machine], "app-") {
		userData = strings.NewReplacer("name: web", "name: app", "token_command: /usr/local/sbin/cloud-token", "key: /etc/pim-ssh/pool.key",
			"runcmd:", fmt.Sprintf("  - {path: /etc/pim-ssh/pool.key, permissions: '0600', content: %q}\nruncmd:", key)).Replace(userData)
	}
	root := s.Tree(t, machine)
	for path, text := range map[string]string{
		"etc/pim-ssh/chain":                    string(chain),
		"usr/local/sbin/cloud-token":           "#!/bin/sh\nexec curl -fsS \"http://" + s.metadata + "/identity?audience=$PIM_SSH_AUDIENCE\"\n",
		"etc/cloud/cloud.cfg.d/99_lab.cfg":     cloudConfig,
		"var/lib/cloud/seed/nocloud/meta-data": "instance-id: " + machine + "\nlocal-hostname: " + machine + "\n",
		"var/lib/cloud/seed/nocloud/user-data": userData,
	} {
		mode := os.FileMode(0o644)
		if strings.HasPrefix(text, "#!") {
			mode = 0o755
		}
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, path), []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
}

// hosts returns the names of the pool hosts that a user's `pim-ssh host list` shows.
func (s *cloudLab) hosts(t *testing.T, user string) string {
	listed := s.As(t, user, "pim-ssh", "host", "list").Want(t, 0).Out
	return strings.Join(regexp.MustCompile(`(?m)^(web|app)-\S+`).FindAllString(listed, -1), " ")
}

// awaitHosts waits until exactly the hosts in want are listed, each in enforce mode and able to open grants.
func (s *cloudLab) awaitHosts(t *testing.T, want string) {
	t.Helper()
	var listed string
	if wait.Poll(5*time.Minute, func() bool {
		listed = s.As(t, "dave", "pim-ssh", "host", "list", "-o", "json").Out
		return slices.EqualFunc(slices.Collect(strings.Lines(listed)), strings.Fields(want), func(line, name string) bool {
			return regexp.MustCompile(`"name":"` + name + `".*"mode":"enforcing".*"granting":true`).MatchString(line)
		})
	}) {
		return
	}
	for machine := range cloudHosts {
		t.Log(s.Exec(t, machine, "journalctl", "-q", "-n", "20", "-u", "pim-hostd-pool", "-u", "cloud-final").Out)
	}
	t.Fatalf("want %s:\n%s", want, listed)
}

// awaitVerdict waits until `audit grants --account root` for a host has the verdict want. It asks only about root,
// because the grants for other accounts are still active, and so incomplete.
func (s *cloudLab) awaitVerdict(t *testing.T, host, want string) {
	t.Helper()
	var got labtest.Result
	if !wait.Poll(timeout, func() bool {
		got = s.As(t, "frank", "pim-ssh", "audit", "grants", "--host", host, "--account", "root", "--since", "1h",
			"--json", "--with-verdict")
		lines := strings.Split(strings.TrimSpace(got.Out), "\n")
		return strings.Contains(lines[len(lines)-1], `"verdict":{"state":"`+want+`"`)
	}) {
		t.Errorf("audit grants --host %s is not %s:\n%s%s", host, want, got.Out, got.Err)
	}
}

func (s *cloudLab) events(t *testing.T) string {
	return strings.Join(strings.Fields(s.As(t, "frank", "pim-ssh", "audit", "list").Want(t, 0).Out), " ")
}

// deploy runs a CI job on desk that deploys to every pool host. The job's account has no key, and has not joined the
// deployment.
func (s *cloudLab) deploy(t *testing.T) {
	job := `pim-ssh access pipeline release@tier=web --chain /srv/chain --why "deploy 5a5a"
		for host in "$@"; do echo 5a5a | ssh "deploy@$host" 'cat >release'; done
		pim-ssh account logout`
	command := slices.Concat([]string{"env"}, s.github.Job(nil), []string{"sh", "-ec", job, "job"})
	for _, name := range cloudHosts {
		command = append(command, name)
	}
	s.ExecAs(t, "desk", "deploy", command...).Want(t, 0)
	for machine := range cloudHosts {
		if got := string(s.Get(t, machine, "/home/deploy/release")); got != "5a5a\n" {
			t.Errorf("%s has the release %q", machine, got)
		}
	}
}
