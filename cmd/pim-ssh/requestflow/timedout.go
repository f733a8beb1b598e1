package requestflow

import (
	"context"
	"os"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// timedOutDir has an empty file for each request whose wait timed out, named after its ID. Without it, repeating the
// command after the decision would look like a wish for a second request.
func timedOutDir(c *cli.Connection) string {
	dir, _ := c.StatePath("timed-out") // Connect has already used it
	return dir
}

// FindTimedOut returns an identical request whose wait timed out, and whose outcome the user has not been told. That
// lasts while its grant is open or, after a denial, until the request would have expired.
func FindTimedOut(ctx context.Context, c *cli.Connection, isSame func(client.Request) bool) *client.Request {
	files, _ := os.ReadDir(timedOutDir(c)) // usually, it does not exist
	for _, file := range files {
		r, err := c.Find(ctx, file.Name())
		now := c.Clock()
		isCurrent := err == nil && (requestview.IsOpen(r, now) || (r.State(now) == api.Denied && now <= r.Expires))
		if isCurrent && c.Owns(r) && c.CanCertify(r) && isSame(r) {
			return &r
		}
		if !isCurrent && (err == nil || broker.KindOf(err) == broker.Missing) { // another call may need the file
			ForgetTimeout(c, broker.RequestID(file.Name()))
		}
	}
	return nil
}

// RememberTimeout notes on this computer that the wait for a request timed out, so that FindTimedOut finds it.
func RememberTimeout(c *cli.Connection, r client.Request) {
	if err := cli.WriteFile(filepath.Join(timedOutDir(c), string(r.ID())), nil, 0o600); err != nil {
		c.Term.Warn("repeating this command may make a second request: %s", err)
	}
}

// HasTimedOut reports whether RememberTimeout has noted the request.
func HasTimedOut(c *cli.Connection, id broker.RequestID) bool {
	_, err := os.Stat(filepath.Join(timedOutDir(c), string(id)))
	return err == nil
}

// ForgetTimeout undoes RememberTimeout, if that was called for the request.
func ForgetTimeout(c *cli.Connection, id broker.RequestID) {
	_ = os.Remove(filepath.Join(timedOutDir(c), string(id))) // most requests have no such file
}
