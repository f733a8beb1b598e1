package configfiles

import (
	"reflect"
	"slices"
	"testing"
)

// A field that is added to Platform for Debian must be thought of here too.
func TestRHELPlatformSetsAllFieldsExceptDebianOnlyOnes(t *testing.T) {
	var unset []string
	p := reflect.ValueOf(RHEL())
	for _, part := range []string{"PAM", "SSH", "Packages"} {
		v := p.FieldByName(part)
		for i := range v.NumField() {
			if v.Field(i).IsZero() {
				unset = append(unset, v.Type().Field(i).Name)
			}
		}
	}
	want := []string{"Include", "SessionStart", "Enable", "Disable", "Env", "ObserveProfile", "EnforceProfile", "FileLists", "Journal"}
	if !slices.Equal(unset, want) {
		t.Errorf("not set: %q, want %q", unset, want)
	}
}

func TestSuggestedPAMIncludeLineNamesEachPlatformsSharedStack(t *testing.T) {
	for want, got := range map[string]string{
		"account include password-auth": RHEL().PAM.IncludeLine("sshd", "account"),
		"session include system-auth":   RHEL().PAM.IncludeLine("sudo", "session"),
		"@include common-session":       Debian().PAM.IncludeLine("sshd", "session"),
		"@include common-account":       Debian().PAM.IncludeLine("sudo", "account"),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
