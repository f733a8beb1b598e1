package requests

import "testing"

func TestConfirmCommandIgnoresCaseOfAccountNamesOnlyForSSOUsers(t *testing.T) {
	if !isOwnAccount("zoe@corp", "Zoe", "zoe") || isOwnAccount("alice", "Alice", "alice") || isOwnAccount("zoe@corp", "zoe", "yann") {
		t.Error("confirm does not compare accounts as brokers do")
	}
}
