//go:build root && slow

package main

import (
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const mailPassword = "sesame/4711"

// postfix is an instance of Debian's Postfix in its own directory. It listens on loopback, and delivers only to its own
// mailboxes. It needs root.
type postfix struct {
	*testCluster
	tree, dir string // the directories of the unpacked packages and of this instance
	host      string
	stop      func()
}

// postfixServices is master.cf. Port 2525 offers STARTTLS. Port 2587 requires STARTTLS and authentication, and so does
// 2588, which offers only the LOGIN mechanism. Port 2465 uses implicit TLS. Port 2526 has no TLS, and accepts only
// small messages.
const postfixServices = `HOST:2525 inet n - n - - smtpd
HOST:2587 inet n - n - - smtpd -o smtpd_tls_security_level=encrypt -o smtpd_sasl_auth_enable=yes
  -o smtpd_client_restrictions=permit_sasl_authenticated,reject
HOST:2588 inet n - n - - smtpd -o smtpd_tls_security_level=encrypt -o smtpd_sasl_auth_enable=yes
  -o smtpd_client_restrictions=permit_sasl_authenticated,reject -o smtpd_sasl_path=login
HOST:2465 inet n - n - - smtpd -o smtpd_tls_wrappermode=yes
HOST:2526 inet n - n - - smtpd -o smtpd_tls_security_level=none -o message_size_limit=1200
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
tlsmgr unix - - n 1000? 1 tlsmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
proxymap unix - - n - - proxymap
error unix - - n - - error
virtual unix - n n - - virtual
postlog unix-dgram n - n - 1 postlogd
`

const postfixSettings = `compatibility_level = 3.6
daemon_directory = TREE/usr/lib/postfix/sbin
meta_directory = DIR
queue_directory = DIR/queue
data_directory = DIR/data
import_environment = MAIL_CONFIG LD_LIBRARY_PATH
maillog_file = /dev/stdout
mail_owner = daemon
setgid_group = mail
myhostname = mx.corp.test
mydestination =
mynetworks =
alias_maps =
inet_interfaces = loopback-only
inet_protocols = ipv4
default_transport = error
relay_transport = error
local_transport = error
in_flow_delay = 0
smtpd_peername_lookup = no
smtpd_client_event_limit_exceptions = static:all
smtpd_helo_restrictions = reject_invalid_helo_hostname, reject_non_fqdn_helo_hostname
smtpd_recipient_restrictions = check_recipient_access texthash:DIR/access
strict_rfc821_envelopes = yes
smtpd_tls_security_level = may
smtpd_tls_chain_files = DIR/tls.key, DIR/tls.crt
smtpd_tls_received_header = yes
smtpd_sasl_local_domain = corp.test
cyrus_sasl_config_path = DIR/sasl
virtual_mailbox_domains = corp.test
virtual_mailbox_base = DIR/boxes
virtual_mailbox_maps = texthash:DIR/mailboxes
virtual_uid_maps = static:65534
virtual_gid_maps = static:65534
`

func (r *testCluster) newPostfix(mailboxes ...string) *postfix {
	tree, err := filepath.Abs("../../.cache/postfix")
	r.must(err)
	if _, err := os.Stat(tree); err != nil {
		r.t.Fatalf("%v: run .ci/unpack postfix postfix sasl2-bin", err)
	}
	dir, err := os.MkdirTemp("", "postfix") // other accounts cannot enter t.TempDir
	r.must(err)
	r.t.Cleanup(func() { os.RemoveAll(dir) })
	host, _, _ := net.SplitHostPort(freeAddress())
	p := &postfix{testCluster: r, tree: tree, dir: dir, host: host}
	fill := strings.NewReplacer("HOST", host, "TREE", tree, "DIR", dir).Replace
	var boxes strings.Builder
	for _, name := range mailboxes {
		fmt.Fprintf(&boxes, "%s@corp.test %[1]s/\n", name)
	}
	r.must(os.Mkdir(dir+"/sasl", 0o755))
	const sasl = "pwcheck_method: auxprop\nauxprop_plugin: sasldb\nsasldb_path: DIR/sasldb\nmech_list: "
	for name, content := range map[string]string{"master.cf": postfixServices, "main.cf": postfixSettings,
		"mailboxes": boxes.String(), "dynamicmaps.cf": "", "sasl/smtpd.conf": sasl + "PLAIN\n", "sasl/login.conf": sasl + "LOGIN\n"} {
		write(r.t, dir, name, fill(content))
	}
	setUp := exec.Command("sh", "-ec", fill(`
mkdir data boxes queue
(cd queue; mkdir pid incoming active deferred defer bounce corrupt hold private public)
openssl req -x509 -newkey ed25519 -nodes -subj /CN=mx -addext subjectAltName=IP:HOST -keyout tls.key -out tls.crt
printf %s `+mailPassword+` | TREE/usr/sbin/saslpasswd2 -p -c -f DIR/sasldb -u corp.test pim
chmod -R a+rX .
chown -R daemon data queue/*
chown 65534 boxes`))
	setUp.Dir = dir
	if out, err := setUp.CombinedOutput(); err != nil {
		r.t.Fatalf("cannot set up Postfix: %v: %s", err, out)
	}
	return p
}

// start starts Postfix with the given access(5) table.
func (p *postfix) start(access string) {
	p.must(os.WriteFile(p.dir+"/access", []byte(access), 0o644))
	var log *processOutput
	log, p.stop = p.startDaemon(p.host+":2525", "env", "LD_LIBRARY_PATH="+p.tree+"/usr/lib/postfix",
		p.tree+"/usr/lib/postfix/sbin/master", "-s", "-c", p.dir)
	p.t.Cleanup(func() {
		if p.t.Failed() {
			p.t.Log(log.String())
		}
	})
}

// await waits until a mailbox has count messages and Postfix's queue is empty, and returns the messages. The test fails
// if there are more.
func (p *postfix) await(mailbox string, count int) (mails []*mail.Message) {
	p.t.Helper()
	var files []string
	p.waitFor(fmt.Sprint(count, " mails for ", mailbox), func() bool {
		files, _ = filepath.Glob(p.dir + "/boxes/" + mailbox + "/new/*")
		held, _ := filepath.Glob(p.dir + "/queue/[ai]*/*") // the queues named active and incoming
		return len(files) >= count && len(held) == 0
	})
	if len(files) != count {
		p.t.Fatalf("%s has %d mails, want %d", mailbox, len(files), count)
	}
	for _, file := range files {
		content, err := os.ReadFile(file)
		p.must(err)
		read, err := mail.ReadMessage(strings.NewReader(string(content)))
		p.must(err)
		mails = append(mails, read)
	}
	return mails
}

func TestReplyFromPostfixDecidesIfMailIsDeliveredRetriedOrDiscarded(t *testing.T) {
	r := newTestCluster(t)
	p := r.newPostfix("a", "full", "grey", "c", "plain", "login", "implicit", "small", "never")
	p.start("full@corp.test 452 4.2.2 Mailbox full\ngrey@corp.test 450 4.2.0 Greylisted\n")
	password := "pim:" + strings.ReplaceAll(mailPassword, "/", "%2F") + "@"
	r.configure(strings.NewReplacer("HOST", p.host, "CA", "ca: "+p.dir+"/tls.crt", "LOGIN@", password,
		"?", "?from=pim@corp.test&", "}", ", events: [requests]}").Replace(`notify:
  - {name: team, CA, url: "smtp://HOST:2525/?fromname=Zugänge&to=a@corp.test,gone@corp.test,full@corp.test,grey@corp.test,c@corp.test"}
  - {name: plain, CA, url: "smtp://LOGIN@HOST:2587/?to=plain@corp.test"}
  - {name: login, CA, url: "smtp://LOGIN@HOST:2588/?to=login@corp.test"}
  - {name: implicit, CA, url: "smtps://HOST:2465/?to=implicit@corp.test"}
  - {name: small, url: "smtp://HOST:2526/?to=small@corp.test"}
  - {name: untrusted, url: "smtp://HOST:2525/?to=never@corp.test"}
  - {name: stripped, CA, url: "smtp://HOST:2526/?to=never@corp.test"}
  - {name: mistyped, CA, url: "smtp://pim:sesame4712@HOST:2587/?to=never@corp.test"}
`))
	reason := "größer " + strings.Repeat("x", 800)
	ask := func() { r.requestAndWithdraw(reason) }

	ask()
	first := p.await("a", 1)[0]
	body, _ := io.ReadAll(quotedprintable.NewReader(first.Body))
	from, err := new(mime.WordDecoder).DecodeHeader(first.Header.Get("From"))
	r.must(err)
	if _, err := first.Header.Date(); err != nil || from != "Zugänge <pim@corp.test>" ||
		!strings.HasPrefix(first.Header.Get("Subject"), "pim-ssh: alice requests root on web1") ||
		!strings.HasSuffix(first.Header.Get("Message-ID"), "@corp.test>") ||
		first.Header.Get("Auto-Submitted") != "auto-generated" || !strings.Contains(string(body), reason) {
		t.Errorf("%v\n%s", first.Header, body)
	}
	for mailbox, protocol := range map[string]string{"c": "ESMTPS", "implicit": "ESMTPS", "plain": "ESMTPSA",
		"login": "ESMTPSA", "small": "ESMTP"} {
		got := p.await(mailbox, 1)[0]
		body, _ := io.ReadAll(quotedprintable.NewReader(got.Body))
		if !strings.Contains(got.Header.Get("Received"), "with "+protocol+" ") || !strings.Contains(string(body), "next: ") ||
			strings.Contains(string(body), reason) == (mailbox == "small") {
			t.Errorf("%s got %v\n%s", mailbox, got.Header, body)
		}
	}
	r.awaitNotifyStatus("team .*rejected: mail to gone@corp.test: .*550", "team .*mail to (full|grey)@corp.test: .* 45[02] ",
		"untrusted .*set ca", "stripped .*does not offer STARTTLS", "mistyped .*535")

	// The mailboxes that wait hold up no other.
	ask()
	p.await("a", 2)
	p.await("c", 2)

	// An outage, after which the full mailbox has room and greylisting is over.
	for _, mailbox := range []string{"plain", "login", "implicit", "small"} {
		p.await(mailbox, 2)
	}
	p.stop()
	ask()
	r.awaitNotifyStatus("plain .*connection refused")
	p.start("")
	for _, mailbox := range []string{"full", "grey", "a", "c", "plain", "login", "implicit", "small"} {
		p.await(mailbox, 3)
	}
	p.await("never", 0)
}
