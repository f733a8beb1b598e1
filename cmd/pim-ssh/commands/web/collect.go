package web

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// collectEvery is how often the brokers are polled while one of the user's requests is pending.
const collectEvery = 2 * time.Second

// collect fetches the user's certificates for ssh as their requests are granted, even if no page is open.
func (s *server) collect(ctx context.Context) {
	for {
		var again <-chan time.Time
		if s.collectOnce(ctx) {
			again = time.After(collectEvery)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.asked:
		case <-again:
		}
	}
}

// collectOnce fetches the certificates that are ready, and reports whether to poll again.
func (s *server) collectOnce(ctx context.Context) (waits bool) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	said, err := s.reader.use(ctx, func(ctx context.Context, c *cli.Connection) error {
		own, _, err := requestflow.OwnRecent(ctx, c)
		for _, r := range own {
			waits = collectCertificate(ctx, c, r) || waits
		}
		openssh.UpdateHostList(c.Env)
		return err
	})

	if !waits && err == nil { // print warnings only on the last poll, to avoid repeating them
		s.env.Term.WarnEach(said)
	}
	return waits || err != nil
}

// collectCertificate fetches the certificate for a request once it is granted. It returns true if the caller should try
// again later.
//
// If the request's key can no longer be certified, a new key is needed, which takes another signature from the user. In
// that case it only prints a warning with the command to run.
func collectCertificate(ctx context.Context, c *cli.Connection, r client.Request) (waits bool) {
	private, _ := c.Grants.SavedKey(r.Dossier.Stem())
	if private == nil || !requestview.IsOpen(r, c.Clock()) {
		requestflow.CollectIfReady(ctx, c, r) // deletes the saved key if the request or grant has ended
		return false
	}
	if r.Grant == nil {
		return true
	}

	hasCertificate := func() bool {
		certificate, _ := c.Grants.Certificate(*r.Grant)
		return certificate != nil
	}
	if hasCertificate() {
		return false
	}

	key, _ := statement.KeyOfPublic(private.Public())
	if !key.Is(c.Policy().GrantKeyType()) || !slices.Contains(r.Grant.Keys, key) {
		c.Term.Warn("the certificate requires a new key, which you must sign for; run: pim-ssh access cert %s", cli.ShortID(r.GrantID()))
		return false
	}
	requestflow.CollectIfReady(ctx, c, r)
	return !hasCertificate()
}
