// Package proxytest runs Debian's tinyproxy on loopback for one test, without a system service. The proxy requires a
// password, and libnss-wrapper gives it one host name that the test itself cannot resolve. A test that reaches a broker
// by that name has therefore used the proxy.
package proxytest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/ports"
	"pim-ssh/packaging/test/wait"
)

// Password is the password of the proxy's user.
const Password = "s3cret"

// hiddenName is a name for 127.0.0.1 that only the proxy can resolve. Go sends no DNS query for this top-level domain.
const hiddenName = "broker.onion"

// Behind returns an address that reaches a port of 127.0.0.1 only through the proxy.
func Behind(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return net.JoinHostPort(hiddenName, port)
}

// Proxy is a running tinyproxy.
type Proxy struct {
	Address string
	URL     string // with the user and the password
	Stop    func()
}

// Start runs a proxy until the test ends. The settings are further lines of tinyproxy.conf.
func Start(t testing.TB, settings ...string) Proxy {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatalf("cannot start tinyproxy (make deps installs it): %v", err)
		}
	}

	port, err := ports.Reserve()
	check(err)
	address := net.JoinHostPort("127.0.0.1", port)

	dir := t.TempDir()
	config := fmt.Sprintf("Listen 127.0.0.1\nPort %s\nTimeout 600\nBasicAuth pim %s\n%s\n", port, Password,
		strings.Join(settings, "\n"))
	check(os.WriteFile(filepath.Join(dir, "config"), []byte(config), 0o600))
	check(os.WriteFile(filepath.Join(dir, "hosts"), []byte("127.0.0.1 "+hiddenName+"\n"), 0o600))

	cmd := exec.Command("/usr/bin/tinyproxy", "-d", "-c", filepath.Join(dir, "config"))
	cmd.Env = []string{"LD_PRELOAD=libnss_wrapper.so", "NSS_WRAPPER_HOSTS=" + filepath.Join(dir, "hosts")}
	check(cmd.Start())
	stop := func() {
		_ = cmd.Process.Kill() // it may have been stopped before
		_ = cmd.Wait()
	}
	t.Cleanup(stop)

	check(wait.Retry(time.Minute, func() error {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	}))
	return Proxy{Address: address, URL: fmt.Sprintf("http://pim:%s@%s", Password, address), Stop: stop}
}
