package main

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

const webhookKey = "a key that only both sides know"

// received returns the deliveries that a receiver has got so far, in order.
type received func() []delivery

type delivery struct{ id, content string }

// startDaemon starts a program, and waits until it listens at address.
func (r *testCluster) startDaemon(address string, words ...string) (out *processOutput, stop func()) {
	cmd := exec.Command(words[0], words[1:]...)
	out = &processOutput{}
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	r.must(cmd.Start())
	stop = sync.OnceFunc(func() { cmd.Process.Signal(syscall.SIGTERM); cmd.Wait() })
	r.t.Cleanup(stop)
	r.waitFor(words[0]+" to listen", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return out, stop
}

func deliveriesIn(pattern, text string) (all []delivery) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, delivery{match[1], match[0]})
	}
	return all
}

// startMail starts aiosmtpd, which prints each message with its body decoded. It has no mailbox for gwen.
func (r *testCluster) startMail(address string) (*processOutput, received) {
	dir := r.t.TempDir()
	write(r.t, dir, "boxes.py", `import quopri
from aiosmtpd.handlers import Debugging
class Boxes(Debugging):
    async def handle_RCPT(self, server, session, envelope, address, options):
        envelope.rcpt_tos.append(address)
        return "550 no such mailbox" if address.startswith("gwen@") else "250 OK"
    async def handle_DATA(self, server, session, envelope):
        head, gap, body = envelope.content.partition(b"\r\n\r\n")
        envelope.content = head + gap + quopri.decodestring(body)
        return await super().handle_DATA(server, session, envelope)
`)
	out, _ := r.startDaemon(address, "env", "PYTHONPATH="+dir, "PYTHONUTF8=1", "/usr/bin/python3", "-u", "-m",
		"aiosmtpd", "-n", "-l", address, "-c", "boxes.Boxes")
	return out, func() []delivery { return deliveriesIn(`(?ms)^pim-ssh: .*?^id (\S+),`, out.String()) }
}

// startSyslog starts rsyslogd with TLS. Its certificate and the messages that it receives are stored in dir.
func (r *testCluster) startSyslog(dir, address string) (received, func()) {
	return r.startSyslogWith(dir, address, `streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="anon"`)
}

// startSyslogWith starts rsyslogd with these parameters for its TCP input.
func (r *testCluster) startSyslogWith(dir, address, parameters string) (received, func()) {
	host, port, _ := net.SplitHostPort(address)
	if _, err := os.Stat(dir + "/syslog.crt"); err != nil {
		r.must(exec.Command("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=syslog", "-addext",
			"subjectAltName=IP:"+host, "-keyout", dir+"/syslog.key", "-out", dir+"/syslog.crt").Run())
	}
	config := write(r.t, dir, "rsyslog.conf", fmt.Sprintf(`
global(defaultNetstreamDriverCAFile="%[1]s.crt" defaultNetstreamDriverCertFile="%[1]s.crt"
  defaultNetstreamDriverKeyFile="%[1]s.key" processInternalMessages="on")
main_queue(queue.type="Direct")
module(load="imtcp" %s)
input(type="imtcp" address="%s" port="%s")
template(name="parsed" type="string" string="%%protocol-version%% %%app-name%% %%msgid%% %%msg%%\n")
authpriv.* action(type="omfile" file="%[1]s.log" template="parsed")
`, dir+"/syslog", parameters, host, port))
	_, stop := r.startDaemon(address, "/usr/sbin/rsyslogd", "-n", "-iNONE", "-f", config)
	return func() []delivery {
		text, _ := os.ReadFile(dir + "/syslog.log")
		return deliveriesIn(`(?m)^1 pim-ssh \w+ \{"id":"([^"]+)".*\}\n`, string(text))
	}, stop
}

// startWebhook starts an HTTPS receiver that checks signatures, and answers 503 while down is set. It returns the
// destination's settings for broker.yaml.
func (r *testCluster) startWebhook(dir string, down *atomic.Bool) (string, received) {
	out := &processOutput{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		body, _ := io.ReadAll(q.Body)
		id := q.Header.Get("webhook-id")
		mac := hmac.New(sha256.New, []byte(webhookKey))
		mac.Write([]byte(id + "." + q.Header.Get("webhook-timestamp") + "." + string(body)))
		first, _, _ := strings.Cut(id, "_")
		if down.Load() || q.Header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) ||
			!bytes.Contains(body, []byte(`"id":"`+first+`"`)) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		out.Write(body)
	}))
	r.t.Cleanup(server.Close)
	write(r.t, dir, "key", webhookKey+"\n")
	ca := write(r.t, dir, "https.crt",
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	return fmt.Sprintf("url: %q, signing_key: key, ca: %s", server.URL, ca),
		func() []delivery { return deliveriesIn(`.*\{"id":"([^"]+)".*`, out.String()) }
}

// configure restarts every broker with a broker.yaml that has its directory, its address and these settings.
func (r *testCluster) configure(settings string) {
	for name, b := range r.brokers {
		r.kill(name)
		r.must(os.WriteFile(b.config, fmt.Appendf(nil, "dir: %s\nlisten: %s\n%s", b.dir, b.address, settings), 0o600))
	}
	r.startAll()
}
