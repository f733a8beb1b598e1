package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAnAddressIsStaleIfTheMachineHadItAndLostIt(t *testing.T) {
	for name, c := range map[string]struct{ enrolled, signed, accept, before, after, want string }{
		"renumbered":  {enrolled: "10.0.0.1", before: "10.0.0.1", after: "10.0.0.2", want: "10.0.0.2"},
		"unchanged":   {enrolled: "10.0.0.1", before: "10.0.0.1", after: "10.0.0.2 10.0.0.1"},
		"behind NAT":  {enrolled: "203.0.113.1", before: "10.0.0.1", after: "10.0.0.2"},
		"a DNS name":  {enrolled: "db1", before: "10.0.0.1", after: "10.0.0.2"},
		"booting":     {enrolled: "10.0.0.1", before: "10.0.0.1", after: "fe80::1"},
		"accepted":    {enrolled: "10.0.0.1", before: "10.0.0.1", after: "10.0.0.2", accept: "address_stale 10.0.0.1"},
		"IPv6":        {enrolled: "fd00::1", before: "fd00::1", after: "10.0.0.1 fe80::1 fd00::2", want: "fd00::2"},
		"a port":      {enrolled: "[10.0.0.1]:2222 db1", before: "10.0.0.1", after: "10.0.0.2", want: "'[10.0.0.2]:2222' db1"},
		"signed":      {enrolled: "10.0.0.1", signed: "10.0.0.2", before: "10.0.0.1", after: "10.0.0.2"},
		"moved twice": {enrolled: "10.0.0.1", signed: "10.0.0.2", before: "10.0.0.2", after: "10.0.0.3", want: "10.0.0.3"},
	} {
		t.Run(name, func(t *testing.T) {
			d := brokertest.New(t, func(doc *policy.Document) {
				if c.signed != "" {
					doc.V = policy.Version
					doc.HostAddresses = map[statement.HostName][]string{"db1": {c.signed}}
				}
			})
			p := HostState{Chain: d.Chain, Host: broker.Host{Name: "db1"}, AgentDir: t.TempDir(),
				Addresses: strings.Fields(c.enrolled), Accept: []string{c.accept}}
			suggested := func(addresses string) (next string) {
				var own []netip.Addr
				for address := range strings.FieldsSeq(addresses + " 127.0.0.1 ::1") {
					own = append(own, netip.MustParseAddr(address))
				}
				for _, f := range CheckAddresses(p, own) {
					next += strings.TrimPrefix(f.Next, "ask a steward: pim-ssh host address db1 ")
				}
				return next
			}
			if got := suggested(c.before); got != "" {
				t.Errorf("before the change: %q", got)
			}
			if got := suggested(c.after); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
