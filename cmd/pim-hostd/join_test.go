//go:build root

package main

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/join"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/uplinktest"
)

// startBroker starts a fake broker that serves the current policy, and an uplink to reach it.
func (h *testHost) startBroker() *hosttest.ScriptedBroker {
	b := hosttest.NewScriptedBroker(h.t, h.Deployment, h.BrokerKey)
	b.Policies.Store(new(h.Chain.Proofs()))
	uplink = uplinktest.Start(h.t)
	return b
}

// startAcceptingBroker starts a fake broker that accepts every signed message, but has lost its mailboxes. It returns
// the address.
func (h *testHost) startAcceptingBroker() string {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any = api.Answer{Index: 1}
		if strings.HasPrefix(r.URL.Path, "/v1/mailboxes/") {
			w.WriteHeader(http.StatusNotFound)
			answer = api.Problem{Kind: string(broker.Missing), Message: "no such mailbox"}
		}
		_, _ = w.Write(hosttest.Encode(h.t, answer))
	}))
	own, err := api.SelfSigned(random, h.BrokerKey)
	h.must(err)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{own}}
	server.StartTLS()
	h.t.Cleanup(server.Close)
	uplink = uplinktest.Start(h.t)
	return server.Listener.Addr().String()
}

func (h *testHost) newJoinCode(kind invite.Kind) invite.Line {
	line, err := invite.New(kind, "127.0.0.1:1", h.Chain.Ref().Hash, brokertest.Now()+3600)
	h.must(err)
	return line
}

// enrolWithNewJoinCode puts the host in the state that join leaves after saving the token, and returns the join code.
func (h *testHost) enrolWithNewJoinCode() invite.Line {
	line := h.newJoinCode(invite.Host)
	key := ed25519.NewKeyFromSeed(line.NewTokenSeed())
	token := h.token("db1", func(t *statement.HostToken) { t.Key, _ = storage.PublicKey(key) })
	token.Secret = key
	h.must(h.enrol(token))
	return line
}

// addPoolJoinCode returns a new join code for the pool app, and makes that code's key the pool's provisioning key.
func (h *testHost) addPoolJoinCode() invite.Line {
	line := h.newJoinCode(invite.Pool)
	h.revise(func(doc *policy.Document) {
		key, _ := line.ProvisioningKey(&policy.Document{})
		h.PoolKey = key.(ed25519.PrivateKey)
		h.AddTo(doc)
	})
	line.Pin = h.Chain.Ref().Hash
	return line
}

func (h *testHost) join(line invite.Line, enforces bool) (mode string, err error) {
	result, err := joinHere(h.t.Context(), line, statement.Ed25519, enforces, false, false)
	return result.Mode, err
}

func TestJoinCommandTurnsEnforcementOnOnlyIfThePolicyHasCustodians(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.must(h.enrol(h.token("db1", nil)))
	for _, c := range []struct {
		enforcing, enforces, hasCustodians bool
		says                               string
	}{
		{false, false, false, ""},
		{false, false, true, ""},
		{false, true, false, "no break-glass custodian"},
		{false, true, true, noSystemd},
		{true, false, false, ""},
		{true, false, true, ""},
		{true, true, false, "sshd is not installed"},
	} {
		h.setEnforcing(c.enforcing)
		h.want(setMode(t.Context(), c.enforces, c.hasCustodians), c.says)
		h.wantEnforcing(c.enforcing)
		observes := strings.Contains(h.output(), "is in observe mode")
		if observes != (!c.enforcing && c.says != noSystemd) {
			t.Errorf("%+v: observe ran: %t", c, observes)
		}
	}
	h.setEnforcing(false)
	h.tool(platform.PAM.Tool, "exit 1")
	h.want(setMode(t.Context(), true, false), platform.PAM.Tool)
}

func TestRepeatedJoinCommandReportsTheHostsModeOrTheStepThatFailed(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	line := h.enrolWithNewJoinCode()
	wantJoin := func(line invite.Line, enforces bool, wantMode, says string) {
		t.Helper()
		mode, err := h.join(line, enforces)
		h.want(err, says)
		if mode != wantMode {
			t.Fatalf("the mode is %q, want %q", mode, wantMode)
		}
	}
	wantJoin(line, false, "", "cannot connect to "+uplink.Socket)
	h.write(configFile, "broker: "+h.startAcceptingBroker()+"\n")
	h.tool("systemctl", `test "$1" != restart`)
	wantJoin(line, false, "", "restart pim-hostd.service") // a running agent would keep an earlier enrolment
	h.tool("systemctl", "")
	h.calls()
	h.confirm()
	wantJoin(line, true, "", "nothing was changed")
	printed := h.stderrOf(func() { wantJoin(line, false, "observing", "") })
	if calls := h.calls(); !strings.Contains(calls, "systemctl start pim-hostd.service") {
		t.Errorf("the agent was not started, or was restarted:\n%s", calls)
	}
	if !strings.Contains(printed, "this machine is called vm1") {
		t.Errorf("no warning of the other name: %q", printed)
	}
	h.setEnforcing(true)
	wantJoin(line, false, "enforcing", "")
	wantJoin(line, true, "", "sshd is not installed")
	wantJoin(h.newJoinCode(invite.Host), false, "", "already enrolled as db1")

	for _, failing := range []string{"start pim-uplink.socket", "enable pim-hostd.socket", "start pim-hostd.service"} {
		h.tool("systemctl", `test "$1 $2" != "`+failing+`"`)
		wantJoin(line, false, "", failing)
	}
	h.tool("systemctl", "")
	for _, path := range []string{enrolLock, enforceLock, configFile} {
		unblock := h.block(path)
		wantJoin(line, false, "", path)
		unblock()
	}
	h.write(configFile, "pool: {name: app, chain: /c, key: /k}\n")
	wantJoin(line, false, "", "does not match this join code")
	h.must(os.Remove(configFile))

	// The user gives up once the agent has been started, and before it has reached a broker.
	h.must(os.Remove(agentDirPath + "/" + storage.ContactFile))
	h.must(unix.Mkfifo("/run/started", 0o600))
	h.tool("systemctl", `test "$1 $2" != "start pim-hostd.service" ||
		(while kill -0 $$; do :; done; echo >/run/started) >/dev/null 2>&1 &`)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		_, _ = os.ReadFile("/run/started")
	}()
	if _, err := joinHere(ctx, line, statement.Ed25519, false, false, false); err == nil {
		t.Error("join succeeded before the agent reached a broker")
	}
}

func TestJoinCommandKeepsTheFilePermissionsOfHostYAML(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	in := join.Invitation{Chain: h.Chain, Line: h.newJoinCode(invite.Host)}
	for _, mode := range []os.FileMode{0o644, 0o600} {
		h.must(writeJoinConfig(configFile, in, statement.Ed25519, ""))
		c, _ := readConfig(configFile)
		if info, err := os.Stat(configFile); err != nil || info.Mode() != mode || c.Broker != in.Line.Address {
			t.Fatalf("got %v, %v and the broker %q, want the mode %s", info, err, c.Broker, mode)
		}
		h.write(configFile, "# ours\n")
		h.must(os.Chmod(configFile, 0o600))
	}
	h.write("/etc/large.yaml", strings.Repeat(" ", yamlfile.MaxSize+1))
	h.want(writeJoinConfig("/etc/large.yaml", in, statement.Ed25519, ""), "size limit")
	h.must(unix.Mount("", "/etc", "", unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	h.want(writeJoinConfig(configFile, in, statement.Ed25519, ""), "read-only")
	h.want(writeJoinConfig("/etc/new.yaml", in, statement.Ed25519, ""), "read-only")
	in.IsRepeated = true // so nothing needs to be added
	h.want(writeJoinConfig(configFile, in, statement.Ed25519, ""), "")
}

func TestJoiningAPoolEnablesTheTimerThatRenewsTheEnrolment(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	line := h.addPoolJoinCode()
	b := h.startBroker()
	h.write(configFile, "broker: "+b.Address()+"\npool:\n  {name: app, chain: "+poolChainFile+", key: "+poolKeyFile+
		", address: 127.0.0.7}\n")
	h.tool("systemctl", `test "$1" != restart`)
	_, err := h.join(line, false)
	h.want(err, "restart pim-hostd.service")
	h.tool("systemctl", "")
	h.confirm()

	// The host gets a new provisioning key.
	line = h.addPoolJoinCode()
	b.Policies.Store(new(h.Chain.Proofs()))
	b.Refuse(statement.KindEnrolment, http.StatusForbidden)
	_, err = h.join(line, true)
	if broker.KindOf(err) != broker.Denied || strings.Contains(h.calls(), "pim-hostd-pool.timer") {
		t.Fatalf("after the broker has refused the new key: %v", err)
	}
	b.Refuse(statement.KindEnrolment, 0)
	_, err = h.join(line, true)
	h.want(err, "no break-glass custodian")
	if len(b.Posted()) != 1 || !strings.Contains(h.calls(), "pim-hostd-pool.timer") {
		t.Errorf("%d enrolments, or the timer is not enabled", len(b.Posted()))
	}
	h.want(enrolInPool(t.Context(), false), "")
	h.wantEnforcing(false)

	h.revise(func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Breakglass = h.Custodians(3600)
	})
	h.must(h.agentDir().PutPolicy(h.Chain))
	_, err = h.join(line, true)
	h.want(err, noSystemd)
	if len(b.Posted()) != 1 {
		t.Error("a repeated join has renewed the token")
	}

	h.setEnforcing(true)
	for _, failing := range []string{"start pim-hostd.service", "enable --now"} {
		h.tool("systemctl", `test "$1 $2" != "`+failing+`"`)
		_, err = h.join(line, false)
		h.want(err, failing)
	}
	h.block(poolKeyFile)
	_, err = h.join(line, false)
	h.want(err, poolKeyFile)
}
