package requestflow

import (
	"context"

	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// CollectIfReady fetches the certificate for a request that was approved after pim-ssh request had stopped waiting. It
// uses the private key which that command saved in the runtime directory. If the request or grant is already over, it
// deletes the saved key instead.
func CollectIfReady(ctx context.Context, c *cli.Connection, r client.Request) {
	if !requestview.IsOpen(r, c.Clock()) {
		if !c.Grants.HasFiles(r.Dossier.Stem()) {
			return
		}
		if err := c.Grants.Remove(r.Dossier.Stem()); err != nil {
			c.Term.Warn("%s has ended, but its key could not be removed: %s", cli.ShortID(r.GrantID()), err)
		}
		return
	}

	private, err := c.Grants.SavedKey(r.Dossier.Stem())
	if err != nil || private == nil || r.Grant == nil {
		return
	}
	if certificate, _ := c.Grants.Certificate(*r.Grant); certificate != nil {
		return
	}

	if granted, err := c.Grant(ctx, string(r.GrantID())); err == nil {
		if _, where, err := grants.Collect(ctx, c, granted, private); err == nil {
			c.Term.Detail("%s is granted; certificate in: %s", CurrentID(r), where)
			return
		}
	}
	c.Term.Warn("%s is granted, but its certificate could not be fetched; try: pim-ssh access cert %[1]s", CurrentID(r))
}
