package cluster

import (
	"context"
	"errors"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

const finishCommand = "pim-ssh cluster restore --finish"

// finishRestore repeats the blocks and host removals that a restore has lost. It asks first, because the list of blocks
// came from the old brokers, which may have been compromised.
func finishRestore(ctx context.Context, env *cli.Env, yes bool) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	blocks, err := blocklist.Lost(ctx, c)
	if err != nil {
		return err
	}
	listed, err := c.Read(ctx, (*api.Client).Hosts)
	if err != nil {
		return err
	}

	identities := map[statement.HostName]statement.Key{}
	for _, view := range listed.Hosts {
		claim, _ := hostverify.OpenEnrolment(view.Enrolment) // a bad signature yields an empty name, which matches no removal
		enrolment, _ := claim.Unverified()
		identities[enrolment.Host] = enrolment.Identity
	}
	removals := lostRemovals(env, func(name statement.HostName) statement.Key { return identities[name] })
	if len(blocks.Commands())+len(removals) == 0 {
		env.Term.Info("nothing to repeat: the brokers have every block and host removal that this computer knows")
		return nil
	}

	printLost(env, blocks, removals)
	err = env.Agree(ctx, term.Card{}, yes, "the old brokers supplied this list; repeat all of it?",
		cli.Invalid("run the commands that you need", "nothing was signed"))
	if err != nil {
		return err
	}

	err = blocks.Repeat(ctx, c)
	for _, body := range removals {
		head, failed := c.Head(statement.KindRemoval, client.FilingLife)
		if failed == nil {
			body.Head = head
			_, failed = c.Submit(ctx, body)
		}
		err = errors.Join(err, failed)
	}
	if err == nil {
		env.Term.Info("repeated all of them")
	}
	return err
}

// lostRemovals returns the removals that this computer knows, of machines that are enrolled under the same name again.
func lostRemovals(env *cli.Env, identityOf func(statement.HostName) statement.Key) (lost []statement.Removal) {
	removed := env.RemovedHosts()
	for _, name := range lists.SortedKeys(removed) {
		if host, listed := removed[name], identityOf(name); listed == host.Identity || (listed != "" && listed == host.Replaced) {
			lost = append(lost, statement.Removal{Name: name, Identity: listed, Why: host.Why})
		}
	}
	return lost
}

func printLost(env *cli.Env, blocks blocklist.Blocks, removals []statement.Removal) {
	for _, command := range blocks.Commands() {
		env.Term.Warn("the backup lacks this block: %s", command)
	}
	for _, r := range removals {
		env.Term.Warn("the backup lacks this removal: pim-ssh host remove %s --why %s", r.Name, text.ShellWord(r.Why))
	}
}
