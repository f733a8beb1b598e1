package sshdcheck

import (
	"strings"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/sshd"
)

// An sshd with another PAM service name uses a stack without our module.
func TestThreat_SSHDWithAnotherPAMServiceIsFound(t *testing.T) {
	have := sshd.ParseSettings("usepam yes\npamservicename sshd\n")
	for _, s := range (configfiles.Plan{}).GrantOnlySettings() {
		have[strings.ToLower(s.Keyword)] = []string{s.Value}
	}
	if found := (Host{}).verifyGrantOnly(sshd.Server{}, "root", sshd.Local(), have); len(found) > 0 {
		t.Errorf("%+v", found)
	}
	have["pamservicename"] = []string{"other"}
	found := (Host{}).verifyGrantOnly(sshd.Server{}, "root", sshd.Local(), have)
	if len(found) != 1 || found[0].ID != "sshd_without_pam" {
		t.Errorf("%+v", found)
	}
}

func TestOnlyFindingsAboutSSHDsPrincipalsSettingsBlockLogins(t *testing.T) {
	if aboutKeyword("AuthorizedPrincipalsFile") != finding.AboutPrincipals || aboutKeyword("AuthorizedKeysFile") != "" {
		t.Error("the keywords by which sshd asks the agent are not told from the others")
	}
}
