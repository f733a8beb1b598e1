package client

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// Login returns what brokers say of a grant on one of its hosts. It needs no key, and the answer is unverified.
func (c *Client) Login(ctx context.Context, grant broker.Grant, host statement.HostName) (api.Login, error) {
	brokers, err := c.brokers()
	if err != nil {
		return api.Login{}, err
	}
	return brokers.Login(ctx, grant.Request, host)
}

// SeenHostNames returns the names and addresses of all hosts that a client with this Config.Dir has seen, and the
// patterns of pools, sorted. Like HasSeenHost it verifies nothing.
func SeenHostNames(dir string) []string {
	data, _ := os.ReadFile(filepath.Join(dir, hostsFile)) // a file that cannot be read names no host
	var all []string
	for line := range bytes.Lines(data) {
		names, _, _ := bytes.Cut(line, []byte(" "))
		all = append(all, strings.Split(string(names), ",")...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// HostsSeenAt returns when the answer of SeenHostNames may have changed last; zero before the first host.
func HostsSeenAt(dir string) time.Time {
	info, err := os.Stat(filepath.Join(dir, hostsFile))
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
