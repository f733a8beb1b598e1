//go:build root

package main

import (
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

func TestEnrolReplacesAnEnrolmentOnlyAfterTheHostWasRemoved(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	const otherHost = "check that you are on the right machine; to rename it"
	refused := func(err error, mentionsOtherHost bool) {
		t.Helper()
		if err == nil || strings.Contains(err.Error(), otherHost) != mentionsOtherHost {
			t.Errorf("got %v", err)
		}
	}
	enrolled := func(name statement.HostName, next string) {
		t.Helper()
		h.must(h.enrol(h.token(name, nil)))
		printed := h.output()
		if !strings.Contains(printed, string(name)+" tier=db;") || !strings.Contains(printed, next) {
			t.Errorf("got %q", printed)
		}
	}
	refused(h.enrol(h.HostTokenBy("dave", h.BrokerSigner(), "db1", nil, nil)), false)
	enrolled("db1", "systemctl enable")
	refused(h.enrol(h.token("db2", nil)), false)

	h.confirm()
	refused(h.enrol(h.token("db1", nil)), false)
	refused(h.enrol(h.token("db2", nil)), true)
	h.write("/run/token", "not a token")
	refused(enrol("/run/token", statement.Ed25519), false)

	h.write(spoolDir+"/"+storage.RemovalFile, "{}")
	enrolled("db2", "systemctl restart")
}
