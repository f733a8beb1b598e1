//go:build root

package main

import (
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/proxytest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/join"
)

func TestProxyUsedToJoinIsSavedForLaterCommands(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	line := h.addPoolJoinCode()
	b := h.startBroker()
	line.Address = proxytest.Behind(b.Address())
	proxy := proxytest.Start(t)
	t.Setenv("PIM_SSH_PROXY", proxy.URL)
	m, err := joiningMachine(statement.Ed25519)
	h.must(err)
	t.Setenv("PIM_SSH_PROXY", "") // the uplink runs in this process, and must get the proxy from its calls
	h.write(configFile, "pool: {name: app, chain: "+poolChainFile+", key: "+poolKeyFile+", address: 127.0.0.7}\n")
	h.must(os.Chmod(configFile, 0o644))
	h.tool("systemctl", `test "$1" != restart`)
	h.want(enrolWithJoinCode(t.Context(), m, line, false), "restart pim-hostd.service") // no agent runs in this test

	info, err := os.Stat(configFile)
	h.must(err)
	if info.Mode() != 0o600 || strings.Contains(h.output(), proxytest.Password) {
		t.Errorf("the password was printed, or host.yaml has the mode %s", info.Mode())
	}
	t.Setenv("PIM_SSH_PROXY", "http://other.test")
	m, err = joiningMachine(statement.Ed25519)
	h.must(err)
	renewing, err := poolMachine()
	h.must(err)
	for who, got := range map[string]string{"join": m.Uplink.Proxy, "a pool": renewing.Uplink.Proxy, "doctor": hostState().Uplink.Proxy} {
		if got != proxy.URL {
			t.Errorf("%s uses the proxy %q", who, got)
		}
	}
}

func TestMistakesInHostYAMLDoNotShowTheProxyPassword(t *testing.T) {
	const url = "http://pim:s3cret@proxy:3128"
	in := join.Invitation{Chain: brokertest.New(t, nil).Chain}
	for _, text := range []string{
		"{accept: []}", // join cannot append to it
		"proxy: pim:s3cret@proxy:3128", "proxy: " + url + "x", "proxy: [" + url + "]", `proxy: "` + url, "proxi: " + url,
		"proxy:" + url, "accept: []\nproxy:" + url + "\nbroker: b1:1", "proxy: " + url + "\nproxy: " + url,
	} {
		_, err := configWith("host.yaml", []byte(text), in, statement.Ed25519, url)
		if err == nil || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestJoinCommandNeverSavesAProxyThatIsUntestedOrWouldReplaceAnother(t *testing.T) {
	chain := brokertest.New(t, nil).Chain
	for old, isRepeated := range map[string]bool{"broker: b1:1\nproxy: http://old\n": false, "broker: b1:1\n": true} {
		got, err := configWith("host.yaml", []byte(old), join.Invitation{Chain: chain, IsRepeated: isRepeated}, statement.Ed25519, "http://new")
		if got != old {
			t.Errorf("%q became %q: %v", old, got, err)
		}
	}
}
