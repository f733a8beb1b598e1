//go:build lab && (medium || slow)

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// A release may refuse a broker.yaml that the one before accepted. Upgrading must then leave the broker running.
func TestUpgradeRestartsABrokerOnlyWithValidSettings(t *testing.T) {
	parallel(t)
	l := labtest.Up(t, "--hosts", "0")
	const upgrade = "/var/lib/dpkg/info/pim-ssh-broker.postinst configure 0.3.0"
	run := func(script string) labtest.Result { return l.Exec(t, "b1", "sh", "-ec", script).Want(t, 0) }
	pid := func() string {
		return run("systemctl is-active -q pim-brokerd; systemctl show -P MainPID pim-brokerd").Out
	}
	before := pid()

	got := run("mkdir -p /etc/pim-ssh; cd /etc/pim-ssh; touch broker.yaml; cp broker.yaml good; " +
		`printf 'feed: []\n---\nnotify: []\n' >>broker.yaml; ` + upgrade + " 2>&1")
	if !strings.Contains(got.Out, "a second YAML document") || !strings.Contains(got.Out, "was not restarted") || pid() != before {
		t.Fatalf("with invalid settings: %s", got.Out)
	}
	run("cp /etc/pim-ssh/good /etc/pim-ssh/broker.yaml; " + upgrade)
	if pid() == before {
		t.Error("with valid settings, the broker was not restarted")
	}
}
