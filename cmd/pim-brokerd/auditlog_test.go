package main

import (
	"os"
	"path/filepath"
	"time"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/packaging/test/wait"
)

// checkAuditLog verifies the running broker's whole audit log, both through the API and on disk, and checks that it is
// consistent with the earlier checkpoints in before. It returns the newest checkpoint.
func (p *process) checkAuditLog(before ...logtree.Signed) logtree.Signed {
	p.t.Helper()
	var newest logtree.Signed
	for _, source := range []logtree.Source{p.as("frank").Record(p.t.Context()),
		tiles.FromFS(os.DirFS(filepath.Join(p.dir, "broker", "record")))} {
		signed, err := checkpoint(p, source)
		if err != nil {
			p.t.Fatal(err)
		}
		found, err := verifylog.Verify(verifylog.AuditLog{Source: source, Signed: signed, Others: before, Pinned: p.chain,
			Now: brokertest.Now()}, nil)
		if err != nil {
			p.t.Fatalf("after %d events: %v\n%s", found.Events, err, p.output)
		}
		newest = signed
	}
	return newest
}

// checkpoint returns the broker's checkpoint. It retries, because a broker publishes its first one shortly after it starts.
func checkpoint(p *process, source logtree.Source) (logtree.Signed, error) {
	var text []byte
	err := wait.Retry(time.Minute, func() (err error) {
		text, err = source(logtree.PathCheckpoint)
		return err
	})
	if err != nil {
		return logtree.Signed{}, err
	}
	return logtree.Open(text, p.chain.Deployment(), p.chain.Current().LogKeys())
}
