package main

import (
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
)

func TestJoinDetectsAddressBelongingToAnotherMachine(t *testing.T) {
	hostname, _ := os.Hostname()
	own, _, _ := strings.Cut(strings.ToLower(hostname), ".")
	for address, isOwn := range map[string]bool{
		own: true, "[" + own + ".example.com]:2222": true, "[127.0.0.1]:2222": true, own + "1": false, "203.0.113.5": false,
	} {
		err := checkOwnAddress(t.Context(), &policy.Document{}, "db1", []string{"other.example", address})
		if (err == nil) != isOwn {
			t.Errorf("%s: %v", address, err)
		}
	}
}
