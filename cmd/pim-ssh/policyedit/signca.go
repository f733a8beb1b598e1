package policyedit

import (
	"context"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// checkFirstP384CA refuses a revision that turns all grants' keys into P-384 keys, while an enforcing host's sshd
// would refuse them. It lets the revision pass if no broker answers, because it may be the one for a restore.
func (j joined) checkFirstP384CA(ctx context.Context, r Revision) error {
	if !j.online || r.doc.GrantKeyType() != statement.P384 || r.before.Current().GrantKeyType() == statement.P384 {
		return nil
	}
	seen, err := hostview.List(ctx, j.c)
	if err != nil {
		return err
	}

	var refusing, unknown []string
	for _, host := range seen {
		if host.RefusesP384 && host.Mode == statement.Enforcing {
			refusing = append(refusing, string(host.Name))
		} else if !host.Fresh || host.Checking {
			unknown = append(unknown, string(host.Name))
		}
	}
	if len(unknown) > 0 {
		j.c.Term.Warn("warning: cannot tell whether sshd accepts a P-384 CA on these hosts: %s", JoinNames(unknown))
	}
	if len(refusing) == 0 {
		return nil
	}
	return cli.Denied("run pim-hostd doctor there, and allow P-384 in sshd; or make the broker's CA key with --ca-type ed25519",
		"a P-384 CA would lock every grant out of these hosts, whose sshd refuses it: %s", JoinNames(refusing))
}
