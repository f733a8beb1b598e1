package invitation

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/openssh"
)

// AcceptOptions are the flags of pim-ssh login that apply to a join code.
type AcceptOptions struct {
	Key         string // the key to use: a file, or the SHA256:… fingerprint of a key in the ssh-agent
	SecurityKey bool
	Yes         bool
	Timeout     statement.Seconds // 0 means defaultWait
}

const defaultWait statement.Seconds = 60 * 60

// answer holds the state of pim-ssh login CODE, with which a user accepts an invitation. The exported fields are saved
// to disk before the user's public key is sent, so that the command can be resumed. They hold no secret.
type answer struct {
	Line    statement.Hash   `json:"line"` // identifies the join code without revealing it
	User    statement.Person `json:"user"`
	From    statement.Person `json:"from"`
	Key     statement.Key    `json:"key"`
	KeyName string           `json:"key_name"`

	env     *cli.Env
	line    invite.Line
	c       *client.Client
	mailbox *api.Client
}

// Accept is pim-ssh login CODE. It sends the user's key to the steward who created the join code, waits until the
// policy lists the key, and sets up this computer.
func Accept(ctx context.Context, env *cli.Env, line invite.Line, o AcceptOptions) error {
	file, err := savedFileAt(env, "invitation.json")
	if err != nil {
		return err
	}
	var a answer
	if err := file.read(&a); err != nil {
		return err
	}

	id := statement.Hash(line.Derive("the saved answer"))
	isNew := a.Line != id
	// Check the join code only on the first run. A user who sent their key in time can run the command again to keep
	// waiting, even after the code has expired.
	if isNew {
		if err := line.Check(invite.User, env.Clock()); err != nil {
			return err
		}
	}

	a.Line = id
	a.env = env
	a.line = line
	if err := a.join(ctx); err != nil {
		return err
	}
	defer a.mailbox.Close()
	defer a.c.Close()

	if isNew {
		if err := a.chooseKey(ctx, o); err != nil {
			return err
		}
		if err := file.write(a); err != nil {
			return err
		}
	}
	if err := a.c.Pin(); err != nil {
		return err
	}

	if err := a.sendAndWait(ctx, cmp.Or(o.Timeout, defaultWait)); err != nil {
		return err
	}
	return a.setUp(ctx)
}

// join fetches the policy, verifies it against the hash in the join code, and creates the clients.
func (a *answer) join(ctx context.Context) error {
	chain, err := api.FetchHistory(ctx, a.line, func(n uint64) { a.env.Term.Info("verified %d policy revisions so far", n) })
	if err != nil {
		return err
	}
	data, err := client.FormatChainFile(chain.Export())
	if err != nil {
		return err
	}

	config, err := a.env.ClientConfig(cli.Settings{})
	if err != nil {
		return err
	}
	if a.c, err = client.Join(config, data); err != nil {
		return err
	}
	a.mailbox, err = api.NewClient(api.Config{Policy: chain.Current()})
	return err
}

// read returns the steward's message from the mailbox, and whether the given key was already sent as the reply. It
// fails if the join code was cancelled, or used with another key.
func (a *answer) read(ctx context.Context, own statement.Key) (l letter, isSent bool, err error) {
	mail, err := a.mailbox.ReadMailbox(ctx, a.line)
	if err != nil {
		return l, false, err
	}
	if l, err = parseLetter(mail.Letter); err != nil {
		return l, false, err
	}

	switch {
	case l.Cancelled:
		err = cli.Denied("ask "+string(l.From)+" for a new join code", "%s has cancelled this join code", l.From)
	case mail.Reply != nil && string(mail.Reply) != string(own):
		err = broker.Refusef(broker.Conflict, "tell "+string(l.From)+" at once if that was not you. For a new join code, they "+
			"run: pim-ssh user add "+string(l.User)+" --new-code", "this join code was already used")
	}
	return l, mail.Reply != nil, err
}

// chooseKey finds or creates an SSH key of the kind that the steward's invitation asks for.
func (a *answer) chooseKey(ctx context.Context, o AcceptOptions) error {
	l, _, err := a.read(ctx, "")
	if err != nil {
		return err
	}
	if settings, _ := a.env.ReadSettings(); settings.Person != l.User { // a new user has no settings yet
		if _, isListed := a.c.Policy().People[settings.Person]; isListed {
			return cli.Invalid("run this command as "+string(l.User)+", on their computer or in their account",
				"the join code is for %s, but this account is logged in as %s", l.User, settings.Person)
		}
	}

	if o.SecurityKey {
		l.Factor = policy.SecurityKey
	}
	// taken reports whether a key must not be chosen. A key that was once removed from the policy may have been stolen,
	// so it is reused only if the user names it with --key.
	taken := func(key statement.Key) bool {
		if owner, isListed := a.c.Policy().KeyOwner(key); isListed {
			return owner != l.User || l.Purpose == lostComputer
		}
		former, _ := a.c.Chain().LastOwner(key)
		return former != "" && o.Key == ""
	}
	own, err := a.env.Keys("").Own(ctx, keys.Wanted{Name: o.Key, Touch: keys.Touches[l.Factor], Taken: taken, NoPassphrase: o.Yes,
		Policy: a.c.Policy()})
	a.User = l.User
	a.From = l.From
	a.Key = own.Key
	a.KeyName = own.Name
	return err
}

// sendAndWait sends the key, again if necessary, and waits until the policy lists it.
func (a *answer) sendAndWait(ctx context.Context, timeout statement.Seconds) error {
	late := &cli.TimedOut{For: string(a.From) + " to add your key", Hint: "repeat this command to keep waiting"}
	ctx, cancel := context.WithTimeoutCause(ctx, time.Duration(timeout)*time.Second, late)
	defer cancel()

	told := false
	toldOfDelay := false
	return poll(ctx, a.env, func() (bool, error) {
		unsent := a.send(ctx)
		if err := a.c.Update(ctx); err != nil {
			return false, err
		}
		if a.c.Policy().ListsKey(a.User, a.Key) {
			return true, nil
		}
		if owner, revision := a.c.Chain().LastOwner(a.Key); owner == a.User && revision > a.pinnedRevision() {
			return false, cli.Denied("ask "+string(a.From)+" for a new join code", "this join code was already used, and its key has "+
				"since been removed from the policy")
		}

		if unsent == nil && !told {
			a.env.Term.Warn("%s invited you as %s; your key is %s", a.From, a.User, a.Key.Fingerprint())
			a.env.Term.Info("waiting for %s to add it to the policy; you can press Ctrl-C, and repeat this command later", a.From)
			told = true
		}
		if next := a.c.Announced(); next != nil && slices.Contains(next.Next.People[a.User].Keys, a.Key) && !toldOfDelay {
			a.env.Term.Warn("your key is in revision %d, which takes effect at %s", next.Revision, a.env.Until(next.From))
			late.For = "that revision to take effect"
			toldOfDelay = true
		}
		return false, unsent
	})
}

func (a *answer) pinnedRevision() uint64 {
	return a.c.Chain().RevisionOf(a.line.Pin)
}

// send uploads the user's public key to the invitation's mailbox on the broker, unless it is already there. It is not
// an error if the mailbox is gone, because the steward may already have fetched the key.
func (a *answer) send(ctx context.Context) error {
	if a.line.Expires <= a.env.Clock() {
		return nil
	}
	_, isSent, err := a.read(ctx, a.Key)
	if err == nil && !isSent {
		err = a.mailbox.Reply(ctx, a.line, []byte(a.Key))
	}
	if broker.KindOf(err) == broker.Missing {
		return nil
	}
	return err
}

// acceptedJSON is what login CODE prints with --json.
type acceptedJSON struct {
	Deployment statement.Hash   `json:"deployment"`
	Person     statement.Person `json:"person"`
	Key        statement.Key    `json:"key,omitzero"`
	Next       string           `json:"next"`
}

// setUp finishes joining. It saves the user's name and signing key in this computer's settings, and configures ssh.
func (a *answer) setUp(ctx context.Context) error {
	env := a.env
	settings, _ := env.ReadSettings() // a new user has no settings yet
	// Make the new key the default for signing, unless the current default key is still on this computer and in the
	// policy. For example, a user who only adds a security key keeps their old default.
	_, lost := env.Keys("").Find(ctx, settings.Key, a.c.Policy().People[a.User].Keys)
	if settings.Person != a.User || lost != nil {
		settings = cli.Settings{Person: a.User, Key: a.KeyName}
	}
	if err := cmp.Or(env.WriteSettings(settings), a.forgetOtherSignIn()); err != nil {
		return err
	}
	return Welcome(ctx, env, a.Key)
}

// Welcome configures ssh for a user who has just joined, and suggests a first command to run. The key argument is only
// used in the JSON output.
func Welcome(ctx context.Context, env *cli.Env, key statement.Key) error {
	if !openssh.IsSetUp(env) {
		if err := openssh.Setup(ctx, env.OnlyWarnings(), false); err != nil {
			return err
		}
		env.Term.Info("added an Include for your grants to ~/.ssh/config")
	}

	c, err := env.Offline()
	if err != nil {
		return err
	}
	next := nextCommand(ctx, c)
	if env.JSON() {
		return env.Term.JSON(acceptedJSON{c.Chain().Deployment(), c.Person(), key, next})
	}
	env.Term.Info("you are logged in as %s; next, run:", c.Person())
	env.Term.Result("%s", next)
	return nil
}

// forgetOtherSignIn deletes the saved SSO session if it is for another user, or for a key that the policy does not
// list. Later commands would otherwise use that session instead of the newly added key.
func (a *answer) forgetOtherSignIn() error {
	if s := a.c.SignedIn(); s != nil && (s.Person != a.User || !s.Listed) {
		return a.c.ForgetSignIn()
	}
	return nil
}

// nextCommand returns a first command to suggest to a new user. If possible, that is an ssh login which one of their
// roles allows. It does not matter that they have no grant yet, because ssh will prompt them to request the role.
func nextCommand(ctx context.Context, c *cli.Connection) string {
	for _, name := range c.EligibleRoles() {
		role := c.Policy().Roles[name]
		if len(role.Accounts) == 0 {
			continue
		}
		// If the hosts cannot be fetched, fall back to suggesting pim-ssh roles.
		found, err := c.FindHosts(ctx, api.HostFilter{Limit: 1}.Within(role.Hosts))
		if api.IsClockError(err) {
			c.Term.Warn("%v; %s", err, api.HintClocks)
			break
		}
		if len(found.Hosts) > 0 {
			host := slices.Min(slices.Collect(maps.Keys(found.Hosts)))
			return openssh.LoginProgram(c.Env) + " " + text.ShellWord(string(role.Accounts[0])+"@"+string(host))
		}
	}
	return c.InProfile("pim-ssh roles")
}
