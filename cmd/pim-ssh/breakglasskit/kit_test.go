package breakglasskit

import (
	"context"
	"os"
	"slices"
	"testing"

	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Debian resolves a machine's own name to 127.0.1.1, which leads custodians to their own computers.
func TestBreakGlassKitKeepsAHostNameThatResolvesToLoopback(t *testing.T) {
	env := &cli.Env{Stderr: os.Stderr, Getenv: func(string) string { return "" },
		LookupHost: func(context.Context, string) ([]string, error) { return []string{"127.0.1.1"}, nil }}
	env.OpenTerminal()
	var host client.Host
	host.Token.Addresses = []string{"db1"}
	got := resolveAddresses(t.Context(), env, host, addresses{"db1": {"127.0.1.1"}})
	if !slices.Equal(got, host.Token.Addresses) {
		t.Errorf("the kit lists %q", got)
	}
}
