//go:build root

package enforce

import (
	"strings"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

// Earlier releases wrote these texts into /etc, and this one recognises its own changes by them.
func TestCommentsThatMarkOurChangesInEtcAreTheSameAsInOlderReleases(t *testing.T) {
	const header = "# Written by pim-hostd enforce; pim-hostd observe takes it away.\n\n"
	if text := (Host{Plan: configfiles.Plan{Platform: configfiles.Debian()}}).userManagerOverride(); !strings.HasPrefix(text, header) {
		t.Errorf("the PAM service of user managers:\n%s", text)
	}
	if accountNote != "pim-ssh break-glass" || sssFirst != "sss files # pim-ssh swapped: files sss" {
		t.Errorf("got %q and %q", accountNote, sssFirst)
	}
}
