//go:build s3

package store

import (
	"errors"
	"io/fs"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/auditor/archive/store/s3test"
)

func TestS3BucketWithObjectLockWorksAsArchiveStore(t *testing.T) {
	server := s3test.Start(t)
	open := func(at string, env map[string]string) Place {
		p, err := Open(at, func(name string) string { return env[name] }, time.Now)
		must(t, err)
		return p
	}
	const at = "s3://corp-audit/pim-ssh/"
	checkPlace(t, open(at, server.Environment("operator")), 1010) // more than one page of a list

	// What is done for a server without If-None-Match, with a real list of versions.
	b := open(at, server.Environment("operator")).(*bucket)
	must(t, b.checkVersioning(t.Context(), "raced"))
	for range 2 {
		must(t, b.putUnconditionally(t.Context(), "raced", []byte("first")))
	}
	if err := b.putUnconditionally(t.Context(), "raced", []byte("second")); err == nil || !strings.Contains(err.Error(), "versions that differ") {
		t.Errorf("replacing a file: got %v", err)
	}

	auditor := open(at, server.Environment("auditor"))
	_, err := auditor.Read(t.Context(), "period/000001.json", 100)
	must(t, err)
	wrong := server.Environment("auditor")
	wrong["AWS_SECRET_ACCESS_KEY"] = "mistyped"
	_, errKey := open(at, wrong).List(t.Context(), "period")
	_, errBucket := open("s3://no-such-bucket", server.Environment("operator")).List(t.Context(), "period")
	for want, err := range map[string]error{"s3:PutObject": auditor.Create(t.Context(), "new", []byte("x")),
		"SignatureDoesNotMatch": errKey, "NoSuchBucket": errBucket} {
		if err == nil || !strings.Contains(err.Error(), want) || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
