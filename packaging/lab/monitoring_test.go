//go:build lab && slow

package lab

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json/v2"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// monitored is a lab with three brokers and two hosts, which Debian's Prometheus scrapes over TLS.
type monitored struct {
	fullLab
	dir    string
	client *http.Client
}

func TestGrantActivityAppearsInPrometheusMetricsAndJournal(t *testing.T) {
	parallel(t)
	s := &monitored{fullLab: fullLab{labtest.Up(t, "--brokers", "3")}, dir: t.TempDir()}
	s.serveMetrics(t)
	s.startPrometheus(t)
	s.await(t, `count(count_over_time(pim_process_open_fds[1m]) > 1) == 5`)
	grant := s.grant(t, "alice", "root@db1", "1h", "bob", "carol")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	s.pim(t, "dave", "block", "mallory", "--why", "an alert").Want(t, 0)
	for _, query := range []string{`sum(pim_broker_leader) == 1`, `min(pim_broker_grants_active) == 1`,
		`sum(pim_host_grants_open) == 1`, `sum(pim_host_sessions_total) > 0`, `sum(pim_broker_hosts_connected) == 2`,
		`ALERTS{alertname="PimNotifyFailing"}`} {
		s.await(t, query)
	}
	s.checkShippedFiles(t)
	if got := s.pim(t, "dave", "alerts", "notify", "status").Out; !strings.Contains(got, "connection refused") {
		t.Errorf("the URL of the systemd credential was not tried:\n%s", got)
	}

	s.pim(t, "alice", "cancel", grant).Ended(t)
	for machine, story := range map[string]string{
		"b2":  "alice requests root.*bob approved.*carol approved.*alice may use root.*ends the grant early.*db1 ended",
		"db1": "grant open.*session opened.*sudo ran",
	} {
		s.awaitSuccess(t, machine, "root", "journalctl PIM_GRANT="+grant+" | grep -qz '"+story+"'")
		s.awaitSuccess(t, machine, "root", "journalctl -q PIM_PERSON=alice PIM_HOST=db1 PIM_EVENT=GrantOpened "+
			"'PIM_EVENT=grant open' PIM_REQUEST=r"+grant[1:]+" | grep -q .")
	}

	s.Kill(t, "b1")
	s.Kill(t, "b2")
	s.await(t, `ALERTS{alertname="PimNoLeader"}`)
	for path, want := range map[string]int{"b3:9443/healthz": 200, "b3:9443/readyz": 503, "db1:9443/readyz": 200} {
		if status, _ := s.get("https://" + path); status != want {
			t.Errorf("%s: %d, want %d", path, status, want)
		}
	}
}

var scraped = map[string][]string{"pim-brokerd": {"b1", "b2", "b3"}, "pim-hostd": bothHosts}

func runOutside(t *testing.T, input string, words ...string) {
	t.Helper()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v failed: %v\n%s", words, err, out)
	}
}

func (s *monitored) serveMetrics(t *testing.T) {
	runOutside(t, "", "openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=lab", "-addext",
		"subjectAltName=DNS:lab", "-keyout", s.dir+"/pem", "-out", s.dir+"/pem")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(read(t, s.dir+"/pem"))
	s.client = &http.Client{Transport: &http.Transport{DialContext: s.Dial, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "lab"}}}
	for service, machines := range scraped {
		for _, machine := range machines {
			s.Put(t, machine, "/etc/metrics.pem", 0o600, read(t, s.dir+"/pem"))
			s.Exec(t, machine, "sh", "-ec", `mkdir -p /etc/pim-ssh /etc/systemd/system/$0.service.d; cd /etc/pim-ssh
				echo 'metrics: {listen: ":9443", cert: /etc/metrics.pem}' | tee -a host.yaml >>broker.yaml
				echo 'notify: [{name: chat, url_credential: chat}]' >>broker.yaml
				echo mattermost://127.0.0.1:1/token >/root/chat
				[ $0 = pim-hostd ] || printf '[Service]\nLoadCredential=chat:/root/chat\n' >/etc/systemd/system/$0.service.d/c.conf
				# A broker forecasts its room only from a sample that is an hour old.
				[ $0 = pim-hostd ] || date -u -d '2 hours ago' '+[{"at":"%FT%TZ","used":1000000000000000}]' >/var/lib/pim-ssh/broker/disk-use.json
				systemctl daemon-reload; systemctl restart $0`, service).Want(t, 0)
		}
	}
}

const prometheusAt = "127.0.0.1:9090"

// startPrometheus starts Prometheus in the lab's network namespace, which has its own loopback interface.
func (s *monitored) startPrometheus(t *testing.T) {
	rules, _ := filepath.Abs("../monitoring/rules.yml")
	config := "global: {scrape_interval: 2s, evaluation_interval: 2s}\nrule_files: [" + rules + "]\nscrape_configs:\n"
	for job, machines := range scraped {
		config += "- job_name: " + job + "\n  scheme: https\n  tls_config: {ca_file: pem, server_name: lab}\n" +
			"  static_configs:\n"
		for _, machine := range machines {
			address := strings.Fields(s.Exec(t, "desk", "getent", "hosts", machine).Want(t, 0).Out)[0]
			config += "  - targets: ['" + address + ":9443']\n"
		}
	}
	if err := os.WriteFile(s.dir+"/prometheus.yml", []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file="+s.dir+"/prometheus.yml", "--log.level=warn",
		"--storage.tsdb.path="+s.dir+"/data", "--web.listen-address="+prometheusAt)
	cmd.Stderr = t.Output()
	s.Inside(t, func() error { return cmp.Or(exec.Command("ip", "link", "set", "lo", "up").Run(), cmd.Start()) })
	t.Cleanup(func() { cmd.Wait() })
}

func (s *monitored) get(address string) (status int, body string) {
	response, err := s.client.Get(address)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(data)
}

// await waits until a Prometheus query returns a value other than NaN.
func (s *monitored) await(t *testing.T, query string) {
	t.Helper()
	wait.Within(t, query, timeout, func() bool {
		var conn net.Conn
		s.Inside(t, func() error { conn, _ = net.Dial("tcp", prometheusAt); return nil })
		if conn == nil {
			return false
		}
		defer conn.Close()
		fmt.Fprintf(conn, "GET /api/v1/query?query=%s HTTP/1.0\r\n\r\n", url.QueryEscape(query))
		answer, _ := io.ReadAll(conn)
		return bytes.Contains(answer, []byte(`"value":`)) && !bytes.Contains(answer, []byte("NaN"))
	})
}

func (s *monitored) checkShippedFiles(t *testing.T) {
	runOutside(t, "", "promtool", "check", "rules", "../monitoring/rules.yml")
	runOutside(t, "", "promtool", "test", "rules", "../monitoring/limits_test.yml")
	for _, name := range regexp.MustCompile(`pim_\w+`).FindAll(read(t, "../monitoring/rules.yml"), -1) {
		// This lab has no identity provider; the tests of cmd/pim-brokerd cover this metric.
		if string(name) != "pim_broker_issuer_failing" {
			s.await(t, string(name))
		}
	}
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	err := json.Unmarshal(s.Get(t, "b1", "/usr/share/pim-ssh/monitoring/dashboard.json"), &dashboard,
		json.MatchCaseInsensitiveNames(true))
	if err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("no panels: %v", err)
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			s.await(t, target.Expr)
		}
	}
	for _, machine := range []string{"b1", "db1"} {
		_, text := s.get("https://" + machine + ":9443/metrics")
		runOutside(t, text, "promtool", "check", "metrics")
		if odd := regexp.MustCompile(`(?m)^[^p#].*|alice|db1|"[gr]-`).FindString(text); odd != "" {
			t.Errorf("the metrics of %s have %s", machine, odd)
		}
	}
}
