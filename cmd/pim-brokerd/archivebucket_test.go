//go:build s3

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/auditor/archive/store/s3test"
)

// The auditor, who can only read, has keys in ~/.aws. The operator gets them from the guide's credential_process.
func TestArchivingWorksWithS3ObjectLockBucket(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") && name != "AWS_CA_BUNDLE" {
			t.Fatalf("unset %s: it could lead this test to a real bucket", name)
		}
	}
	server := s3test.Start(t)
	s := newArchiveStory(t, "s3://corp-audit/pim-ssh")
	process := strings.Replace(s.block("Archive to S3", "ini"), "= aws", "= AWS_EC2_METADATA_DISABLED=true aws", 1)
	const keys = "[%s]\naws_access_key_id = %s\naws_secret_access_key = %[2]s-secret\n"
	for user, credentials := range map[*cliUser]string{
		s.frank: fmt.Sprintf(keys, "default", "auditor"),
		s.dave:  fmt.Sprintf(keys, "corp", "operator") + process,
	} {
		dir := filepath.Join(user.dir, ".aws")
		s.must(os.Mkdir(dir, 0o700))
		write(t, dir, "config", "[default]\nendpoint_url = "+server.URL+"\n")
		write(t, dir, "credentials", credentials)
	}
	s.archiveTwice()
	s.recoverFiles(server)
	s.protectBucket(server)
}

// block returns the first code block in the given language that follows a heading of the guide.
func (s *archiveStory) block(heading, language string) string {
	_, text, _ := strings.Cut(s.guide, "# "+heading+"\n")
	_, text, found := strings.Cut(text, "```"+language+"\n")
	if !found {
		s.t.Fatalf("the guide has no %s block under %q", language, heading)
	}
	text, _, _ = strings.Cut(text, "```")
	return text
}

func (s *archiveStory) recoverFiles(server s3test.Server) {
	const overwrite, remove = "echo junk | aws s3 cp - ", "aws s3 rm "
	recovery := s.block("Recover an overwritten or deleted file", "sh")
	for file, mistake := range map[string]string{"tile/entries/000.gz": overwrite, "tile/entries/001.gz": remove,
		"period/000001.json": overwrite, "period/000002.json": remove} {
		server.Shell(s.t, "admin", mistake+s.place+"/"+file)
		s.want(s.frank, 1, "audit verify", file)
		server.Shell(s.t, "admin", strings.Replace(recovery, "tile/entries/000.gz", file, 1))
		s.want(s.frank, 0, "audit verify", "verified: 512 events")
	}
}

func (s *archiveStory) protectBucket(server s3test.Server) {
	example, err := os.ReadFile("../../packaging/examples/bucket-policy.json")
	s.must(err)
	policy := string(example)
	apply := s.block("Protect the bucket", "sh")
	if server.IsMinIO {
		policy = strings.Replace(policy, `"Principal": "*",`, "", 1)
		apply = "mc admin policy create minio no-delete policy.json; mc admin policy attach minio no-delete --user operator"
	}
	server.Shell(s.t, "admin", "echo '"+policy+"' >policy.json; "+apply)
	s.fillTo(770, s.grant("alice"))
	s.want(s.dave, 0, "audit archive", "768 events")
	server.Shell(s.t, "operator", "aws s3 rm "+s.place+"/period/000001.json 2>&1 | grep AccessDenied")
}
