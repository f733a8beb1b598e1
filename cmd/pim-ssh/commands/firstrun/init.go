package firstrun

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/openssh"
	"pim-ssh/cmd/pim-ssh/policyedit"
	"pim-ssh/cmd/pim-ssh/term"
)

// nextCommand is what the admin types after init.
const nextCommand = "pim-ssh host add NAME"

// How long, and how often, init polls a broker that has just received its first policy.
const (
	startTimeout = 30 * time.Second
	startEvery   = 200 * time.Millisecond
)

// initRun is one run of pim-ssh init.
type initRun struct {
	*cli.Env
	person, key string
	yes         bool

	policyFile, recoveryFile string
	offered                  offered
}

// initJSON is what init prints with --json.
type initJSON struct {
	Deployment  statement.Hash       `json:"deployment"`
	Broker      statement.BrokerName `json:"broker"`
	Person      statement.Person     `json:"person"`
	File        string               `json:"file,omitzero"`
	RecoveryKey string               `json:"recovery_key,omitzero"` // path of the key, if it is still on this computer
	Next        string               `json:"next"`
}

// Command is pim-ssh init.
func Command(env *cli.Env) *cobra.Command {
	r := initRun{Env: env}
	const hint = "run pim-brokerd setup --address HOST:PORT on the broker, which prints this command"
	cmd := &cobra.Command{
		Use:   "init CODE",
		Short: "create a new deployment, with you as its admin",
		Long: `CODE is the join code from pim-brokerd setup on the first broker; - reads it from standard input.

The command writes and signs a first policy.yaml, hands it to the broker, and configures ssh. The
policy makes you the admin, and lets you request root on every host without approval. The command
also creates an SSH key if you have none, and a recovery key that you must move offline. On a
terminal, it asks for a folder, such as a USB stick.

If it is interrupted, run it again.`,
		Example: "  pim-ssh init pim1.broker.b1:7443.mfrgg…\n\n" +
			"  # Keep the join code out of the shell history\n" +
			"  ssh b1 sudo pim-brokerd setup --address b1:7443 | pim-ssh init -",
		Args: cli.SomeArgs("CODE", hint),
		RunE: func(cmd *cobra.Command, args []string) error {
			lines, err := cli.ReadJoinCodes(args, invite.Broker)
			if err != nil {
				return err
			}
			if len(lines) > 1 {
				return cli.Usage("pim-ssh init with the first join code, then pim-ssh cluster add with the others", "init takes one join code")
			}
			return r.run(cmd.Context(), lines[0])
		},
	}

	cmd.Flags().StringVar(&r.person, "user", "", "your `USER` name in the policy (default: your login name)")
	cmd.Flags().StringVar(&r.key, "key", "", "sign with `KEY`: a file, or SHA256:… in the ssh-agent (default: your key in ~/.ssh)")
	cmd.Flags().BoolVarP(&r.yes, "yes", "y", false, "ask no questions, not even for a new key's passphrase")
	return cmd
}

func (r *initRun) run(ctx context.Context, line invite.Line) error {
	policyFile, errConfig := policyedit.DefaultPath(r.Env)
	stateDir, errState := r.StateDir()
	if err := cmp.Or(errConfig, errState); err != nil {
		return err
	}
	r.policyFile = policyFile
	r.recoveryFile = filepath.Join(filepath.Dir(policyFile), breakglasskit.RecoveryKeyFile)
	r.offered = offeredIn(stateDir)

	b, err := api.MeetBroker(ctx, line)
	if err != nil {
		return cmp.Or(line.Check(invite.Broker, r.Clock()), err)
	}
	switch c, err := r.Offline(); {
	case errors.Is(err, client.ErrNotJoined):
		if err := r.createAndJoin(ctx, b); err != nil {
			return err
		}
	case err != nil:
		return err
	case b.IsWaiting():
		return broker.Refusef(broker.Conflict, "pim-ssh cluster add CODE adds the broker to it; for a second deployment, "+
			"run pim-ssh --profile NAME init CODE; to leave this one and start "+
			"again, save your way into its hosts with pim-ssh breakglass kit, then run: mv "+stateDir+" "+stateDir+".old",
			"this account has already joined deployment %s", c.Chain().Deployment())
	case !b.BelongsTo(c.Chain().Deployment()):
		return b.CheckJoinCode(r.Clock())
	}
	return r.finish(ctx, b)
}

// createAndJoin creates the deployment and joins it. The deployment is saved locally only after the broker has accepted
// the first policy, so a failed attempt leaves this computer unjoined.
func (r *initRun) createAndJoin(ctx context.Context, b *api.InvitedBroker) error {
	first, err := r.offered.find(b)
	if err == nil && first == nil {
		first, err = r.create(ctx, b)
	}
	if err != nil {
		return err
	}

	file, errFile := client.FormatChainFile([]statement.Proof{*first})
	config, errConfig := r.ClientConfig(cli.Settings{})
	if err := cmp.Or(errFile, errConfig); err != nil {
		return err
	}
	c, err := client.Join(config, file)
	if err != nil {
		return err
	}
	return c.Pin()
}

// create signs the first policy and sends it to the broker. Before sending, it saves policy.yaml, the user's settings
// and the signed policy, so that `pim-ssh init` can be run again after an interruption.
func (r *initRun) create(ctx context.Context, b *api.InvitedBroker) (*statement.Proof, error) {
	if err := b.CheckJoinCode(r.Clock()); err != nil {
		return nil, err
	}
	admin, err := r.adminName()
	if err != nil {
		return nil, err
	}
	if err := r.confirm(ctx, b, admin); err != nil {
		return nil, err
	}

	// sshd checks both keys, so their type follows the broker's CA.
	alone := &policy.Document{V: policy.Version, Brokers: map[statement.BrokerName]policy.Broker{b.Name: b.Entry()}}
	own, err := r.Keys("").Own(ctx, keys.Wanted{Name: r.key, NoPassphrase: r.yes, Policy: alone})
	if err != nil {
		return nil, err
	}
	recovery, err := recoveryKey(ctx, r.Env, r.recoveryFile, alone.GrantKeyType())
	if err != nil {
		return nil, err
	}

	text := firstPolicy(b, admin, own.Key, recovery)
	r.Term.Info("signing as %s with the key %s", admin, own.Name)
	first, err := sign(ctx, r.Env, r.policyFile, text, own)
	if err != nil {
		return nil, err
	}

	text = policyfile.SetOrigin(text, statement.PolicyRef{Revision: 1, Hash: first.Hash()}, statement.PolicyRef{})
	if err := errors.Join(writePolicy(r.Env, r.policyFile, text), r.WriteSettings(cli.Settings{Person: admin, Key: own.Name}),
		r.offered.add(first)); err != nil {
		return nil, err
	}
	err = b.HandOver(ctx, api.Handover{Policies: []statement.Proof{first}})
	if broker.KindOf(err) == broker.Invalid {
		return nil, cli.Invalid("if pim-brokerd is older than this pim-ssh, upgrade it; then run this command again", "%v", err)
	}
	return &first, err
}

// adminName returns the first admin's user name: the value of --user, or else the local login name.
//
// The name cannot be "root". The user's personal account on hosts has the same name, so it would be the root account,
// which must require a grant.
func (r *initRun) adminName() (statement.Person, error) {
	const hint = "add --user NAME, with a name in lower case such as dave"
	login := strings.ToLower(cmp.Or(r.Getenv("USER"), r.Getenv("LOGNAME"), r.Getenv("USERNAME"), "root"))
	if login == "root" {
		login = "admin"
	}
	name, err := statement.ParsePerson(cmp.Or(r.person, login))
	switch {
	case err != nil:
		return "", cli.Usage(hint, "%v", err)
	case name == "root" || statement.Account(name) == policy.BreakglassAccount:
		return "", cli.Usage(hint, "%s is an account on hosts, so it cannot be the name of a user", name)
	}
	return name, nil
}

func (r *initRun) confirm(ctx context.Context, b *api.InvitedBroker, admin statement.Person) error {
	if r.yes {
		return nil
	}
	card := term.Card{Title: "a new deployment", Fields: []term.Field{
		term.NewField("broker", string(b.Name)+" at "+b.Entry().Address+"; its keys match the join code"),
		term.NewField("admin", string(admin)+", who signs the policy, adds hosts and reads the audit log"),
		term.NewField("role root", string(admin)+" can request root on every host, without approval"),
		term.NewField("recovery", "one key that opens every host when nothing else works")}}
	return r.Agree(ctx, card, false, "sign this policy and create the deployment?",
		cli.Invalid("", "nothing was signed; the join code is still valid"))
}

// finish is the last step of init, after this computer has joined the new deployment. It checks that the broker accepts
// the admin's key, and configures ssh.
func (r *initRun) finish(ctx context.Context, b *api.InvitedBroker) error {
	if err := r.offered.remove(); err != nil {
		return err
	}
	c, err := r.connect(ctx)
	if err != nil {
		return err
	}
	if err := openssh.Setup(ctx, r.OnlyWarnings(), false); err != nil {
		return err
	}

	result := initJSON{Deployment: c.Chain().Deployment(), Broker: b.Name, Person: c.Person(), Next: r.InProfile(nextCommand)}
	r.Term.Info("deployment %s is running on broker %s", result.Deployment, b.Name)
	r.Term.Info("you are logged in as %s, and ~/.ssh/config has an Include for your grants", result.Person)
	if !filecheck.IsMissing(r.policyFile) {
		result.File = r.policyFile
		r.Term.Info("the policy is in %s; pim-ssh doctor lists what is missing", r.policyFile)
	}
	if !filecheck.IsMissing(r.recoveryFile) {
		if err := writeRecoveryNote(c, r.recoveryFile, b.Entry().Address); err != nil {
			return err
		}
		r.Term.Warn("\n%s %s\nIt has no passphrase, opens every enforcing host, and can replace your own key. Put it on a USB "+
			"stick in a safe place, together with recovery-key.txt, which says how to use it.", term.Strong("Move the recovery key offline:"), r.recoveryFile)
		if err := r.askForFolder(ctx); err != nil {
			return err
		}
		result.RecoveryKey = r.recoveryFile
	}

	if r.JSON() {
		return r.Term.JSON(result)
	}
	r.Term.Info("\nNext, add your first host:\n\n")
	r.Term.Result("%s", result.Next)
	return nil
}

// connect waits until the broker has started and answers an authenticated request.
func (r *initRun) connect(ctx context.Context) (*cli.Connection, error) {
	for end := time.Now().Add(startTimeout); ; {
		c, err := r.Connect(ctx)
		if err == nil {
			_, err = c.Hosts(ctx)
		}
		if broker.KindOf(err) != broker.Unavailable {
			return c, err
		}
		if time.Now().After(end) || !backoff.Sleep(ctx, startEvery) {
			return nil, broker.Refusef(broker.Unavailable, "see journalctl -u pim-brokerd on the broker, then run this command again",
				"the broker has its policy, but does not answer: %w", err)
		}
	}
}
