package accounts

import "testing"

// The PAM module recognises created accounts, including those of earlier releases, by this comment in /etc/passwd.
func TestPasswdCommentOfCreatedAccountsIsUnchangedAcrossReleases(t *testing.T) {
	if madeComment != "made by pim-ssh" {
		t.Errorf("got %q", madeComment)
	}
}
