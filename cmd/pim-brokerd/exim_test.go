//go:build receivers

package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// eximSettings configures Exim without a router, so that accepted mail stays in its spool. Creating the file "fixed"
// simulates an administrator who fixes the configuration.
const eximSettings = `primary_hostname = mx.corp.test
spool_directory = DIR/spool
log_file_path = DIR/spool/%slog
keep_environment = ^NSS_WRAPPER_
local_interfaces = HOST
daemon_smtp_ports = PORT
disable_ipv6
queue_only
tls_certificate = DIR/tls.crt
tls_privatekey = DIR/tls.key
acl_smtp_rcpt = recipient
acl_smtp_data = content

begin acl
recipient:
  deny    local_parts = gone
          message = Unknown user
  accept  domains = corp.test
  require message = relay not permitted
          condition = ${if exists{DIR/fixed}}
  accept
content:
  deny    senders = stranger@corp.test
          !condition = ${if exists{DIR/fixed}}
  drop    condition = ${if match{$message_body}{lottery}}
  accept
`

// startExim starts Debian's Exim, and returns its directory. It needs root.
func (r *testCluster) startExim(address string) string {
	dir, err := os.MkdirTemp("", "exim") // other accounts cannot enter t.TempDir
	r.must(err)
	r.t.Cleanup(func() { os.RemoveAll(dir) })
	host, port, _ := net.SplitHostPort(address)
	r.newCertificate(dir+"/tls", host)
	settings := write(r.t, dir, "exim.conf", strings.NewReplacer("DIR", dir, "HOST", host, "PORT", port).Replace(eximSettings))
	// The package is not installed, so nss_wrapper provides its account.
	write(r.t, dir, "passwd", "root:x:0:0::/:/bin/false\nDebian-exim:x:65534:65534::/:/bin/false\n")
	write(r.t, dir, "group", "root:x:0:\nDebian-exim:x:65534:\n")
	for _, name := range []string{".", "tls.key", "tls.crt", "passwd", "group"} {
		r.must(os.Chown(filepath.Join(dir, name), 65534, 65534))
	}
	r.startDaemon(address, "env", "LD_PRELOAD=libnss_wrapper.so", "NSS_WRAPPER_PASSWD="+dir+"/passwd",
		"NSS_WRAPPER_GROUP="+dir+"/group", r.unpacked("exim")+"/usr/sbin/exim4", "-C", settings, "-bdf", "-oP", dir+"/pid")
	return dir
}

func TestReplyFromEximDecidesIfMailIsDeliveredRetriedOrDiscarded(t *testing.T) {
	r := newTestCluster(t)
	address := freeAddress()
	dir := r.startExim(address)
	r.configure(fmt.Sprintf(`notify:
  - {name: local, %[1]s?from=pim@corp.test&to=a@corp.test,gone@corp.test"}
  - {name: relayed, %[1]s?from=pim@corp.test&to=b@partner.test"}
  - {name: stranger, %[1]s?from=stranger@corp.test&to=c@corp.test"}
`, fmt.Sprintf(`events: [requests], ca: %s/tls.crt, url: "smtp://%s/`, dir, address)))
	awaitMails := func(to, subject string, want int) {
		t.Helper()
		r.waitFor(fmt.Sprintf("%d mails to %s about %q", want, to, subject), func() bool {
			files, _ := filepath.Glob(dir + "/spool/input/*-H")
			count := 0
			for _, file := range files {
				header, _ := os.ReadFile(file)
				if strings.Contains(string(header), "To: "+to) && strings.Contains(string(header), subject) {
					count++
				}
			}
			return count == want
		})
	}

	r.requestAndWithdraw("maintenance of the database")
	awaitMails("a@", "alice requests", 1)
	r.awaitNotifyStatus("rejected: mail to gone@corp.test: .*550 Unknown user", "relayed +0 +0 .*550 relay not permitted",
		"stranger +0 +0 .*550 Administrative prohibition")
	write(t, dir, "fixed", "")

	// Exim refuses this text with the same reply as it refused the sender.
	r.requestAndWithdraw("you have won the lottery")
	r.requestAndWithdraw("more maintenance of the database")
	for _, to := range []string{"a@", "b@", "c@"} {
		awaitMails(to, "alice requests", 2)
		awaitMails(to, "mail server refused", 1)
	}
	r.awaitNotifyStatus("relayed +2 +1", "stranger +2 +1")
}
