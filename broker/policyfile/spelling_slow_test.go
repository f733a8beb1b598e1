//go:build slow

package policyfile

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
)

// The size of the signed policy is the only limit that a real policy meets, in either style of YAML.
func TestThousandsOfUsersWithAccountsAreAccepted(t *testing.T) {
	const flow = "  u%04d: {keys: [\"ssh-ed25519 %s\"], account: a%04[1]d}\n"
	const block = "  # joined in 2026\n  u%04d:\n    account: a%04[1]d\n    keys:\n      - ssh-ed25519 %s u%04[1]d@laptop.corp.example\n"
	_, rest, _ := strings.Cut(string(content(t, "testdata/good/smallest.yaml")), "stewards:")
	for _, c := range []struct {
		users int
		style string
	}{{6000, flow}, {7000, flow}, {7000, block}} {
		var people, group strings.Builder
		for i := range c.users {
			blob := fmt.Appendf(nil, "\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20%032d", i)
			fmt.Fprintf(&people, c.style, i, base64.StdEncoding.EncodeToString(blob))
			fmt.Fprintf(&group, "    - u%04d\n", i)
		}
		doc, err := Read("policy.yaml", fmt.Appendf(nil, "people:\n  alice: {keys: [%q]}\n%sgroups:\n  all:\n%sstewards:%s",
			aliceKey, &people, &group, rest))
		if err != nil || len(doc.People) != c.users+1 {
			t.Errorf("%d users: read %d, %.200v", c.users, len(doc.People), err)
		}
	}
}
