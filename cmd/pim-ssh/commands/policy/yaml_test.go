package policy

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

// TestPolicyTemplateIsValidOnlyOnceKeysAreFilledIn, and not before.
func TestPolicyTemplateIsValidOnlyOnceKeysAreFilledIn(t *testing.T) {
	if _, err := policyfile.Parse("policy.yaml", []byte(template)); err == nil {
		t.Error("the template passes as it is: somebody will sign it by accident")
	}
	text := template
	for _, name := range []string{"b1", "b2", "b3"} { // as pim-brokerd init prints them
		text += "brokers:\n  " + name + `: {address: "` + name + `:7443", identity: "ssh-ed25519 …", ca: "ssh-ed25519 …", log: "ssh-ed25519 …"}` + "\n"
	}
	for strings.Contains(text, "ssh-ed25519 …") {
		key, err := statement.KeyOf(brokertest.Key(t).PublicKey())
		if err != nil {
			t.Fatal(err)
		}
		text = strings.Replace(text, "ssh-ed25519 …", string(key), 1)
	}
	if _, err := policyfile.Parse("policy.yaml", []byte(text)); err != nil {
		t.Error(err)
	}
}
