package breakglasskit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// kitOf returns a break-glass kit with the given numbers of hosts, custodians and required keys.
func kitOf(t *testing.T, hosts, custodians, needed int) Kit {
	t.Helper()
	k := Kit{revision: 7, made: 1795420800, Breakglass: policy.Breakglass{Needed: needed,
		Longest: policy.BreakglassLongest, Custodians: map[policy.CustodianName]statement.Key{}}}
	for i := range custodians {
		k.Custodians[policy.CustodianName(fmt.Sprintf("c%d", i+1))] = newKey(t)
	}
	for i := range hosts {
		k.Hosts = append(k.Hosts, Host{statement.HostName(fmt.Sprintf("db%d", i+1)),
			[]string{fmt.Sprintf("10.0.0.%d", i+1)}, []statement.Key{newKey(t)}, false})
	}
	return k
}

// The page is one sheet, whatever the policy and however many hosts: what does not fit stands on another.
func TestCustodianInstructionsFitOnOnePrintedPage(t *testing.T) {
	long := statement.HostName(strings.Repeat("a-very-long-name.", 14) + "example")
	for name, k := range map[string]Kit{
		"two hosts":                     kitOf(t, 2, 3, 2),
		"forty hosts":                   kitOf(t, 40, 3, 2),
		"sixteen custodians, five need": kitOf(t, 3, 16, 5),
		"a long name and many addresses": func() Kit {
			k := kitOf(t, 1, 3, 2)
			k.Hosts[0].Name = long
			k.Hosts[0].Addresses = []string{"10.0.0.1",
				"[2001:db8:1111:2222:3333:4444:5555:6666]:2222", "[2001:db8:1111:2222:3333:4444:5555:7777]:2222"}
			return k
		}(),
	} {
		t.Run(name, func(t *testing.T) {
			page, rest := k.page()
			text := page.text()
			if rest != nil && len(k.Hosts) < 3 && len(k.Hosts[0].Addresses) == 1 {
				t.Error("a small deployment needs two sheets")
			}
			if lines := strings.Count(text, "\n"); lines > sheetLines {
				t.Errorf("%d lines", lines)
			}
			for line := range strings.Lines(text) {
				if width := len([]rune(line)) - 1; width > sheetColumns && !strings.Contains(line, string(long)) {
					t.Errorf("%d columns: %s", width, line)
				}
			}
			if rest != nil {
				text += rest.text()
			}
			for _, host := range k.Hosts {
				if !strings.Contains(text, host.keys[0].Fingerprint()) || !strings.Contains(text, host.Addresses[0]) {
					t.Errorf("%s is missing", host.Name)
				}
			}
			for name, key := range k.Custodians {
				if !strings.Contains(text, key.Fingerprint()) {
					t.Errorf("%s is missing", name)
				}
			}
			if page := page.html(); strings.Contains(page, "<script") || strings.Contains(page, "http") {
				t.Error("the page loads or runs something")
			}
		})
	}
}

// What ssh says when a way in is refused stands on the page in ssh's words, with what to do.
func TestCustodianInstructionsExplainEachSSHError(t *testing.T) {
	page, _ := kitOf(t, 2, 3, 2).page()
	for _, said := range []string{"Permission denied (publickey)", "UNPROTECTED PRIVATE KEY FILE",
		"REMOTE HOST IDENTIFICATION HAS CHANGED", "Host key verification failed",
		"Connection timed out", "Load key", "Could not resolve hostname", "No route to host", "Connection refused",
		"Can't open user config file", "The authenticity of host",
		`Authenticated using "publickey" with partial success.`} {
		if !strings.Contains(page.text(), said) {
			t.Errorf("%s", said)
		}
	}
	refusing := kitOf(t, 2, 3, 2)
	refusing.console = policy.ConsoleRefuses
	if page, _ := refusing.page(); strings.Contains(page.text(), "root password") {
		t.Error("it names a console that is refused")
	}
}

func TestInstructionsForSingleRecoveryKeyMentionNoOtherCustodians(t *testing.T) {
	k := kitOf(t, 2, 1, 1)
	page, _ := k.page()
	for _, wrong := range []string{"1 custodians", "together", "partial success", "Fewer than"} {
		if strings.Contains(page.text(), wrong) {
			t.Errorf("the page says %q:\n%s", wrong, page.text())
		}
	}
	if !k.custodiansAreIn(page.text()) {
		t.Error("a new kit is stale")
	}
}

// TestBreakGlassKitUsesLastKnownAddressesWhenDNSIsDown by what DNS answered when it was asked last.
func TestBreakGlassKitUsesLastKnownAddressesWhenDNSIsDown(t *testing.T) {
	state := t.TempDir()
	env := &cli.Env{Getenv: func(string) string { return state }, Stdout: os.Stdout, Stderr: os.Stderr,
		LookupHost: func(context.Context, string) ([]string, error) { return nil, errors.New("no nameserver answers") }}
	env.OpenTerminal()
	host := client.Host{Token: statement.HostToken{Name: "db1",
		Addresses: []string{"[db1.invalid]:2222", "db1.invalid", "fd00::1"}}}
	got := strings.Join(resolveAddresses(t.Context(), env, host, addresses{}), " ")
	if got != "db1.invalid [db1.invalid]:2222 fd00::1" {
		t.Errorf("never asked: %s", got)
	}
	if err := writeAddresses(env, addresses{"db1.invalid": {"10.0.0.7"}}); err != nil {
		t.Fatal(err)
	}
	got = strings.Join(resolveAddresses(t.Context(), env, host, readAddresses(env)), " ")
	if got != "10.0.0.7 [10.0.0.7]:2222 fd00::1" {
		t.Errorf("asked before: %s", got)
	}
}

func newKey(t *testing.T) statement.Key {
	t.Helper()
	key, err := statement.KeyOf(brokertest.Key(t).PublicKey())
	if err != nil {
		t.Fatal(err)
	}
	return key
}
