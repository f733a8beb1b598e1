package main

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/join"
)

func TestJoinOnlyAppendsToHostYAML(t *testing.T) {
	chain := brokertest.New(t, nil).Chain
	host := join.Invitation{Chain: chain, Line: invite.Line{Address: chain.Current().Brokers["b1"].Address}}
	pool := host
	forwarded := host
	pool.Pool = "web"
	forwarded.Line.Address = "[fd00::5]:7443"
	repeated := forwarded
	repeated.IsRepeated = true
	const own = "# ours\naccept: [\"a b\"]"
	const section = "pool:\n  name: \"web\"\n  chain: /etc/pim-ssh/pool.chain\n  key: /etc/pim-ssh/pool.key\n"
	for _, c := range []struct {
		old       string
		in        join.Invitation
		want, err string
	}{
		{old: "", in: host, want: newConfig},
		{old: own, in: host, want: own},
		{old: own, in: pool, want: own + "\n" + section},
		{old: section, in: pool, want: section},
		{old: "", in: forwarded, want: newConfig + "broker: \"[fd00::5]:7443\"\n"},
		{old: "broker: b9:1\n", in: forwarded, want: "broker: b9:1\n"},
		{old: section, in: host, err: "does not match this join code"},
		{old: strings.Replace(section, "web", "app", 1), in: pool, err: "does not match this join code"},
		{old: strings.Replace(section, "pool.chain", "own.chain", 1), in: pool, err: "does not match this join code"},
		{old: strings.Replace(section, "pool.key", "own.key", 1), in: pool, err: "does not match this join code"},
		{old: own, in: repeated, want: own},
		{old: "{accept: []}", in: pool, err: "add these settings"},
		{old: "acept: []", in: host, err: "acept"},
	} {
		got, err := configWith("host.yaml", []byte(c.old), c.in, "", "")
		if got != c.want || (err == nil) != (c.err == "") || (err != nil && !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%q: got %q, %v", c.old, got, err)
		}
	}
	if got, err := configWith("host.yaml", nil, pool, statement.P384, ""); got != newConfig+section+"  key_type: ecdsa\n" {
		t.Errorf("with ECDSA: got %q, %v", got, err)
	}
}
