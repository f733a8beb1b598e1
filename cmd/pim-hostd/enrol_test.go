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
	refused := func(err error) {
		t.Helper()
		if err == nil {
			t.Error("it enrolled")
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
	refused(h.enrol(h.HostTokenBy("dave", h.BrokerSigner(), "db1", nil, nil)))
	enrolled("db1", "systemctl enable")
	refused(h.enrol(h.token("db2", nil)))

	h.confirm()
	refused(h.enrol(h.token("db1", nil)))
	refused(h.enrol(h.token("db2", nil)))
	h.write("/run/token", "not a token")
	refused(enrol("/run/token", statement.Ed25519))

	h.write(agentDirPath+"/"+storage.RemovalFile, "{}")
	enrolled("db2", "systemctl restart")
}
