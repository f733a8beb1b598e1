//go:build s3

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/audit/archive/store/s3test"
)

// The operator and the auditor, who can only read, have their keys in ~/.aws.
func TestTheArchiveInABucketWithObjectLock(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") && name != "AWS_CA_BUNDLE" {
			t.Fatalf("unset %s: it could lead this test to a real bucket", name)
		}
	}
	server := s3test.Start(t)
	s := newArchiveStory(t, "s3://corp-audit/pim-ssh")
	for who, user := range map[string]*cliUser{"operator": s.dave, "auditor": s.frank} {
		env, dir := server.Environment(who), filepath.Join(user.dir, ".aws")
		s.must(os.Mkdir(dir, 0o700))
		write(t, dir, "config", "[default]\nendpoint_url = "+server.URL+"\n")
		write(t, dir, "credentials", fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n",
			env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"]))
	}
	s.archiveTwice()
}
