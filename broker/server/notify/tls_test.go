package notify

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
)

// Splunk's stock certificate names no host, and every installation has the same CA:
// https://github.com/open-telemetry/opentelemetry-collector-contrib/issues/24632
// https://github.com/splunk/splunk-ansible/issues/373
const stockCertificates = `
openssl req -x509 -newkey ed25519 -nodes -subj /CN=SplunkCommonCA -keyout ca.key -out ca
for name in ours other; do
  openssl req -newkey ed25519 -nodes -subj /CN=SplunkServerDefaultCert/O=SplunkUser -keyout $name.key |
    openssl x509 -req -CA ca -CAkey ca.key -CAcreateserial -out $name
done
cat other ours >both
cat ours other ca >presented`

func TestDestinationCanRequireAnExactServerCertificate(t *testing.T) {
	dir := t.TempDir() + "/"
	create := exec.Command("sh", "-ec", stockCertificates)
	create.Dir = dir
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	presented, err := tls.LoadX509KeyPair(dir+"presented", dir+"ours.key")
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{presented}}
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"text":"Success","code":0}`)
	}))
	web.TLS = config
	web.StartTLS()
	defer web.Close()
	mail := serveTLS(t, config, func(conn net.Conn) { smtpScript{}.serve(conn) })
	syslog := serveTLS(t, config, func(conn net.Conn) { io.Copy(io.Discard, conn) })

	notify := func(e Endpoint) (route, error) { return Destination{Endpoint: e}.route("") }
	for address, open := range map[string]func(Endpoint) (route, error){
		web.URL:                             func(e Endpoint) (route, error) { return SIEMExport{Endpoint: e, Receiver: "splunk"}.route("") },
		syslogScheme + syslog:               func(e Endpoint) (route, error) { return SIEMExport{Endpoint: e}.route("") },
		"generic+" + web.URL:                notify,
		"smtps://" + mail + "/?from=a&to=b": notify,
	} {
		for e, want := range map[Endpoint]string{
			{}:                          "set server_cert",
			{CA: dir + "ca"}:            "set server_cert",
			{ServerCert: dir + "ours"}:  "delivered",
			{ServerCert: dir + "both"}:  "delivered",
			{ServerCert: dir + "other"}: "not in server_cert",
			{ServerCert: dir + "ca"}:    "not in server_cert",
		} {
			e.URL = address
			r, err := open(e)
			if err != nil {
				t.Fatal(err)
			}
			_, err = r.sender.send(t.Context(), mailBatch(1, ""))
			if got := errorText(cmp.Or(err, errors.New("delivered"))); !strings.Contains(got, want) {
				t.Errorf("%+v: want %q, got %q", e, want, got)
			}
		}
	}
}

// serveTLS serves one connection at a time until the test ends, and returns its address.
func serveTLS(t *testing.T, config *tls.Config, serve func(net.Conn)) string {
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go serveEach(listener, serve)
	return listener.Addr().String()
}

func serveEach(listener net.Listener, serve func(net.Conn)) {
	for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
		serve(conn)
		conn.Close()
	}
}
