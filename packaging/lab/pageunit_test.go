//go:build lab && slow

package lab

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/packaging/test/wait"
)

// The page is off when it is installed, runs without root after the commands of its guide, does not start beside a
// broker, and is gone after a purge.
func TestMobileServerSystemdUnitWorksAsDocumented(t *testing.T) {
	parallel(t)
	files := packages(t)
	dir := t.TempDir()
	s, host := oldHost(t)
	s.apt(t, host, files["pim-ssh"])
	if got := s.root(t, host, "systemctl is-enabled pim-ssh-page; systemctl is-active pim-ssh-page").Out; got != "disabled\ninactive\n" {
		t.Errorf("the unit is %q, want neither enabled nor running", got)
	}

	d := brokertest.New(t, func(doc *policy.Document) {
		brokertest.AddPasskeys(doc, "bob")
		down := doc.Brokers["b1"]
		down.Address = "127.0.0.1:7443"
		doc.Brokers["b1"] = down
	})
	chain, err := client.FormatChainFile(d.Chain.Proofs())
	if err != nil {
		t.Fatal(err)
	}
	s.Put(t, host, "/root/chain", 0o600, chain)
	tool(t, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-subj", "/CN=page",
		"-addext", "subjectAltName=DNS:"+brokertest.Page.Host(),
		"-out", filepath.Join(dir, "fullchain.pem"), "-keyout", filepath.Join(dir, "privkey.pem"))
	for _, name := range []string{"fullchain.pem", "privkey.pem"} {
		s.Put(t, host, "/root/"+name, 0o600, read(t, filepath.Join(dir, name)))
	}
	steps := regexp.MustCompile("(?s)```sh\n(.*?)```").FindSubmatch(read(t, "../doc/deploy/mobile-approvals.md"))[1]
	s.root(t, host, "set -e; cd /root\n"+string(steps)).Want(t, 0)
	awaitJournal := func(words string) {
		t.Helper()
		wait.Within(t, "the page to log "+words, time.Minute, func() bool {
			return strings.Contains(s.root(t, host, "journalctl -q -o cat -u pim-ssh-page").Out, words)
		})
	}
	awaitJournal("serving")
	if got := s.root(t, host, `ps -o user:20= -p "$(systemctl show -P MainPID pim-ssh-page)"
		bash -c 'exec 3<>/dev/tcp/127.0.0.1/443; printf "GET / HTTP/1.0\r\n\r\n" >&3; head -1 <&3'`).Out; !strings.HasPrefix(got, "pim-ssh-page\nHTTP/1.0 400") {
		t.Errorf("want its own account, and no plain HTTP on 443: %q", got)
	}

	s.apt(t, host, files["pim-ssh-broker"])
	s.root(t, host, "systemctl restart pim-ssh-page")
	awaitJournal("could then choose what passkeys sign")

	s.root(t, host, "dpkg --purge pim-ssh-broker pim-ssh").Want(t, 0)
	if left := s.root(t, host, `ls -d /var/lib/pim-ssh-page /etc/pim-ssh/page.yaml /etc/systemd/system/*/pim-ssh-page* 2>/dev/null
		systemctl list-units --all --no-legend 'pim-ssh-page*' | grep -v ' not-found '`).Out; left != "" {
		t.Errorf("left behind:\n%s", left)
	}
}
