package store

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
)

// Some servers, such as Backblaze B2, refuse If-None-Match. There, another writer can create a file between our check
// and our write. We cannot prevent that race, so we write only to a bucket that keeps both versions, and report any
// conflict.

// checkVersioning checks that the bucket keeps old versions of files, and that we may list them. Both are needed to
// keep and detect an overwritten file, so call it before writing anything.
func (b *bucket) checkVersioning(ctx context.Context, key string) error {
	var versioning struct{ Status string }
	err := b.query(ctx, url.Values{"versioning": {""}}, &versioning)
	if err == nil {
		_, err = b.countContents(ctx, key)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the server does not support If-None-Match, so writing requires versioning, "+
			"s3:GetBucketVersioning and s3:ListBucketVersions: %w", err)
	case versioning.Status != "Enabled":
		return fmt.Errorf("%s does not support If-None-Match, so two runs could overwrite each other's files; "+
			"turn on versioning for the bucket", b.root.Host)
	}
	return nil
}

func (b *bucket) putUnconditionally(ctx context.Context, key string, data []byte) error {
	if _, err := b.do(ctx, request{method: http.MethodPut, key: key, body: data, limit: maxAnswer}); err != nil {
		return err
	}
	switch contents, err := b.countContents(ctx, key); {
	case err != nil:
		return fmt.Errorf("cannot check whether another run wrote this file too: %w", err)
	case contents > 1:
		return fmt.Errorf("%s now has versions that differ, because another run wrote it too or it had been deleted; "+
			"restore its oldest version as the archive guide describes, and ask an auditor to run pim-ssh audit verify", key)
	}
	return nil
}

// countContents returns how many distinct contents a file's versions have. A retried upload leaves identical versions,
// which count once.
func (b *bucket) countContents(ctx context.Context, key string) (int, error) {
	var list struct {
		XMLName xml.Name `xml:"ListVersionsResult"`
		Version []struct{ Key, ETag string }
	}
	err := b.query(ctx, url.Values{"versions": {""}, "prefix": {key}}, &list)
	tags := map[string]bool{}
	for _, version := range list.Version {
		if version.Key == key {
			tags[version.ETag] = true
		}
	}
	return len(tags), err
}
