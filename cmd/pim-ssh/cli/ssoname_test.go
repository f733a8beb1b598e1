package cli

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestEmailAddressIsConvertedToTheMatchingSSOUserName(t *testing.T) {
	doc := &policy.Document{Issuers: map[statement.IssuerName]policy.Issuer{"corp": {Domain: "corp.example"}, "ci": {},
		"old": {Domain: "both.example"}, "new": {Domain: "both.example"}}}
	for typed, want := range map[string]string{
		"xavier@Corp.Example": "xavier@corp",
		"xavier＠corp":         "xavier@corp",
		"xavier@corp":         "xavier@corp",
		"xavier@both.example": "xavier@both.example",
		"xavier@":             "xavier@",
		"corp":                "corp",
	} {
		if got := SSOName(doc, typed); got != want {
			t.Errorf("%s is %s, want %s", typed, got, want)
		}
	}
}
