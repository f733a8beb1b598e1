package api

import "testing"

// Clients, hosts and brokers of different releases compare these texts.
func TestErrorTextsThatOtherReleasesRelyOnNeverChange(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{UnlistedCA, "this broker's CA key is not in the policy"},
		{HintUnknownHost, "pim-hostd enrol TOKENFILE"},
		{string(MembershipCatchingUp), "catching up"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
