package store

import (
	"context"
	"fmt"
	"strings"
	"time"

	"pim-ssh/broker/lib/bounded"
)

// Place is an archive location, which stores files under slash-separated names. Its methods are safe for concurrent
// use.
type Place interface {
	// Read returns a file, fs.ErrNotExist, or ErrTooLarge if it has more than limit bytes.
	Read(ctx context.Context, name string, limit int) ([]byte, error)
	// Create stores a whole file durably, or nothing. If the name is taken it returns fs.ErrExist.
	Create(ctx context.Context, name string, data []byte) error
	// List returns the names of all files below a folder, in no order.
	List(ctx context.Context, folder string) ([]string, error)
}

// ErrTooLarge is the error for a file past the reader's limit.
var ErrTooLarge = bounded.ErrTooLarge

// Open returns the archive location at a directory path or at s3://BUCKET/PREFIX.
func Open(at string, getenv func(string) string, now func() time.Time) (Place, error) {
	if rest, isBucket := strings.CutPrefix(at, "s3://"); isBucket {
		return openBucket(rest, getenv, now)
	}
	if strings.Contains(at, "://") {
		return nil, fmt.Errorf("%.80q is neither a directory nor s3://BUCKET/PREFIX", at)
	}
	return openDirectory(at)
}
