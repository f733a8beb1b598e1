//go:build receivers

package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// unpacked returns the directory into which make test-receivers has unpacked a Debian package.
func (r *testCluster) unpacked(name string) string {
	tree, err := filepath.Abs("../../.cache/" + name)
	r.must(err)
	if _, err := os.Stat(tree); err != nil {
		r.t.Fatalf("%v: run make test-receivers", err)
	}
	return tree
}

// newCertificate writes a self-signed certificate for an IP address to PATH.crt, and its key to PATH.key.
func (r *testCluster) newCertificate(path, ip string) {
	r.must(exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=receiver", "-addext",
		"subjectAltName=IP:"+ip, "-keyout", path+".key", "-out", path+".crt").Run())
}

// Like Logstash's tcp input, the server splits at newlines and does not know octet counting:
// https://github.com/logstash-plugins/logstash-input-syslog/issues/65
func TestSyslogExportWorksWithNewlineFramedNettyServer(t *testing.T) {
	for _, protocol := range []string{"TLSv1.3", "TLSv1.2"} {
		t.Run(protocol, func(t *testing.T) {
			r := newTestCluster(t)
			tls := t.TempDir() + "/tls"
			address := freeAddress()
			host, port, _ := net.SplitHostPort(address)
			r.newCertificate(tls, host)
			out, _ := r.startDaemon(address, "java", "-XX:TieredStopAtLevel=1", "-cp",
				r.unpacked("netty")+"/usr/share/java/*:/usr/share/java/jctools-core.jar", "testdata/NettyLines.java",
				host, port, protocol, tls+".crt", tls+".key")
			r.configure(fmt.Sprintf("feed: [{name: siem, url: 'syslog+tls://%s', ca: %s.crt}]", address, tls))
			first := len(r.log(""))
			for range 3 {
				r.requestAndReturn()
				r.awaitExport(first, func() []delivery {
					return deliveriesIn(`(?m)^\d+ <\d+>1 .* - \{"id":"([^"]+)".*\}\n`, out.String())
				})
			}
			r.awaitNotifyStatus(`(?m)^siem +\d+ +0[ -]*$`)
		})
	}
}

func TestRsyslogReceivesEveryEventOnceMisconfigurationIsFixed(t *testing.T) {
	for name, c := range map[string]struct {
		parameters, want string
		attempts         uint64
	}{
		"no TLS": {"", "check that this port uses TLS", 1},
		// The OpenSSL driver of rsyslog 8.2302 does not always check permittedPeer.
		"the client is not permitted": {`streamDriver.name="gtls" streamDriver.mode="1" ` +
			`streamDriver.authMode="x509/name" permittedPeer="other.test"`,
			"closed the connection", 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestCluster(t)
			dir := filepath.Dir(r.chain)
			address := freeAddress()
			got, stop := r.startSyslogWith(dir, address, c.parameters)
			pair, err := exec.Command("cat", dir+"/syslog.crt", dir+"/syslog.key").Output()
			r.must(err)
			write(t, dir, "client", string(pair))
			r.configure(fmt.Sprintf("feed: [{name: siem, url: 'syslog+tls://%s', ca: %s/syslog.crt, client_cert: client}]",
				address, dir))
			first := len(r.log(""))
			r.requestAndReturn()
			r.waitFor("the attempts", func() bool { d := r.exportCursor(); return d.Failures >= c.attempts || d.Sent > 0 })
			if d := r.exportCursor(); d.Sent > 0 {
				t.Fatalf("%d rows count as delivered, and rsyslog has %d", d.Sent, len(got()))
			}
			r.waitFor("an error that says "+c.want, func() bool { return strings.Contains(r.exportCursor().Error, c.want) })
			stop()
			r.startSyslog(dir, address)
			r.awaitExport(first, got)
		})
	}
}

func TestSyslogExportReachesPlainRsyslogBehindTLSProxy(t *testing.T) {
	r := newTestCluster(t)
	dir := t.TempDir()
	proxy := freeAddress()
	address := freeAddress()
	host, port, _ := net.SplitHostPort(proxy)
	r.newCertificate(dir+"/proxy", host)
	r.startDaemon(proxy, "socat", fmt.Sprintf("OPENSSL-LISTEN:%s,bind=%s,fork,verify=0,cert=%s.crt,key=%[3]s.key", port, host,
		dir+"/proxy"), "TCP:"+address)
	r.configure(fmt.Sprintf("feed: [{name: siem, url: 'syslog+tls://%s', ca: %s/proxy.crt}]", proxy, dir))
	first := len(r.log(""))
	r.requestAndReturn()
	r.waitFor("two attempts while rsyslog is down", func() bool { d := r.exportCursor(); return d.Failures >= 2 || d.Sent > 0 })
	got, _ := r.startSyslogWith(dir, address, "")
	r.awaitExport(first, got)
}
