//go:build root

package main

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

func TestTimerOnAPoolHostRetriesEnforcementUntilItSucceeds(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.want(enrolInPool(t.Context(), false), "has no pool section")
	chain, err := client.FormatChainFile(h.Chain.Proofs())
	h.must(err)
	h.write("/etc/chain", string(chain))
	b := h.startBroker()
	key, err := ssh.MarshalPrivateKey(h.PoolKey, "")
	h.must(err)
	h.write("/etc/key", string(pem.EncodeToMemory(key)))
	h.write(configFile, "broker: "+b.Address()+"\n"+
		"pool: {name: app, chain: /etc/chain, key: /etc/key, address: 127.0.0.7}\n")

	// A new machine starts its agent and tries to enforce before any broker has accepted it.
	b.Refuse(statement.KindEnrolment, http.StatusForbidden)
	for _, starts := range []bool{false, true} {
		h.tool("systemctl", fmt.Sprintf(`test "$1" != restart || %t`, starts))
		err := enrolInPool(t.Context(), false)
		triedToEnforce := exists(enforceLock)
		if (broker.KindOf(err) == broker.Denied) != starts || triedToEnforce != starts {
			t.Fatalf("the agent starts: %t; enforce was tried: %t; %v", starts, triedToEnforce, err)
		}
	}
	b.Refuse(statement.KindEnrolment, 0)
	h.confirm()
	for posted, renew := range []bool{false, true} {
		h.want(enrolInPool(t.Context(), renew), noSystemd)
		if len(b.Posted()) != posted || exists(poolEnforcedFile) {
			t.Fatalf("%d enrolments, want %d; noted as enforced: %t", len(b.Posted()), posted, exists(poolEnforcedFile))
		}
	}
	h.tool("systemctl", "exit 1")
	h.want(enrolInPool(t.Context(), true), "pim-uplink.socket")
	h.tool("systemctl", "")
	h.block(enrolLock)
	h.want(enrolInPool(t.Context(), true), enrolLock)
}

// The provider's token is what tells a copy of a disk from the machine that it was made of.
func TestCloudPoolHostReauthenticatesAfterEachBoot(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.must(h.enrol(h.ByInstance(h.Cloud, "1")))
	h.confirm()
	h.write(poolEnforcedFile, "")
	h.write(configFile, fmt.Sprintf("broker: %s\npool: {name: web, chain: /c, token_command: %q, address: 127.0.0.7}\n",
		h.startBroker().Address(), "echo the provider is down >&2; exit 1"))
	for range 2 {
		h.want(enrolInPool(t.Context(), false), "the provider is down")
	}
	h.write(poolBootFile, "")
	h.want(enrolInPool(t.Context(), false), "")
}
