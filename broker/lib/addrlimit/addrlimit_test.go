package addrlimit

import (
	"fmt"
	"testing"
)

func TestLimitsApplyToEachIPAddressAndEachIPv6Subnet(t *testing.T) {
	for _, c := range []struct {
		remote            string
		perAddress, total int
		want              string
	}{
		{"192.0.2.1:1", 32, 512, "[{192.0.2.1/32 32}]"},
		{"[::ffff:192.0.2.1]:1", 32, 512, "[{192.0.2.1/32 32}]"},
		{"[2001:db8::1]:1", 32, 512, "[{2001:db8::1/128 32} {2001:db8::/64 320}]"},
		{"[2001:db8::1]:1", 64, 128, "[{2001:db8::1/128 64} {2001:db8::/64 112}]"},
		{"[fe80::1%eth0]:1", 2, 4, "[{fe80::1/128 2} {fe80::/64 3}]"},
		{"pipe", 2, 4, "[{invalid Prefix 2}]"},
	} {
		if got := fmt.Sprint(Shares(Address(c.remote), c.perAddress, c.total)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.remote, got, c.want)
		}
	}
}
