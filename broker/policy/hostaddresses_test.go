package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestInvalidHostAddressesAreRefused(t *testing.T) {
	for want, listed := range map[string]map[statement.HostName][]string{
		"host_addresses":                  {"db1": {}},
		`"DB1"`:                           {"DB1": {"10.0.0.1"}},
		`"-oProxyCommand=x"`:              {"db1": {"-oProxyCommand=x"}},
		"web-1 is a name of pool":         {"web-1": {"10.0.0.1"}},
		"[web-1.]:2222 is a name of pool": {"db1": {"[web-1.]:2222"}},
	} {
		doc := example()
		doc.V = Version
		doc.Pools = map[statement.PoolName]Pool{"web": {Names: "web-*"}}
		doc.HostAddresses = listed
		if got := fmt.Sprint(doc.Check()); !strings.Contains(got, want) {
			t.Errorf("%v: got %s, want %s", listed, got, want)
		}
	}
}

func TestHostAddressesInPolicyOverrideEnrolledAddresses(t *testing.T) {
	d := Document{HostAddresses: map[statement.HostName][]string{"db1": {"listed"}}}
	for host, want := range map[statement.HostName]string{"db1": "listed", "db2": "enrolled"} {
		if got := d.AddressesOf(host, []string{"enrolled"}); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %v, want %s", host, got, want)
		}
	}
}
