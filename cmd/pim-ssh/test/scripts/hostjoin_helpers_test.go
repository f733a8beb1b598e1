package scripts

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	hostjoin "pim-ssh/pam/join"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/uplinktest"
)

// hostJoin implements "[!] hostjoin FILE MACHINE HOSTKEY.pub". It enrols a host with the join code in FILE, using the
// same code as pim-hostd join. For a pool's join code, it verifies the code but does not enrol. With !, this must fail.
func (s *script) hostJoin(ts *testscript.TestScript, neg bool, args []string) {
	line, err := invite.Read("-", strings.NewReader(ts.ReadFile(args[0])))
	ts.Check(err)
	silent := slog.New(slog.DiscardHandler)
	agentDir, err := storage.NewAgentDir(ts.MkAbs("machine-"+args[1]), silent, time.Now)
	ts.Check(err)
	m := hostjoin.Machine{AgentDir: agentDir, Uplink: uplinktest.Start(s.t), ID: statement.HashOf([]byte(args[1])), Random: rand.Reader,
		Clock: clock.Clock{Wall: time.Now, After: time.After}, Log: silent, KeyType: statement.Ed25519,
		HostKeys: func(context.Context) ([]statement.Key, error) { return []statement.Key{publicKeyIn(ts, args[2])}, nil }}
	m.Uplink.Proxy = ts.Getenv("PIM_SSH_PROXY")
	in, err := m.Fetch(s.t.Context(), line)
	if err == nil && in.Pool == "" {
		err = m.Enrol(s.t.Context(), in)
	}
	if neg != (err != nil) {
		ts.Fatalf("joining returned error %v; want failure: %t", err, neg)
	}
}
