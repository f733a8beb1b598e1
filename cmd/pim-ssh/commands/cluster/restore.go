package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/backup"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/totp"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

const restoreHint = "pim-ssh cluster restore BACKUP --identity KEYFILE --why TEXT"

// restoreLife is how long a signed restore stays valid, and so how long the brokers have to start from it.
const restoreLife = statement.Day

// restoreFlags holds the flags and the argument of cluster restore.
type restoreFlags struct {
	backup, identity, why, despite, file string
	seen, custodians                     []string
	epoch                                uint64
	yes, finish                          bool
}

func restoreCommand(env *cli.Env) *cobra.Command {
	var flags restoreFlags
	cmd := &cobra.Command{
		Use:   "restore BACKUP --identity KEYFILE --why TEXT",
		Short: "verify a backup and sign the file that brokers restore from",
		Long: `The file is signed with your key and encrypted to the brokers in the policy. Copy it to each broker
and run pim-brokerd restore FILE there. This command does not contact any broker, and uses the
latest policy on this computer. You must be an operator. If the policy has custodians (the holders
of break-glass keys), as many of them as break-glass requires must also sign.

BACKUP is a backup file or a directory of incremental backups. If you name one part in such a
directory, the restore ends with that part.

A restore starts a new epoch, which ends all earlier grants and requests on brokers and hosts, and
all SSO sessions. Time in the audit log continues from your clock. Events after the backup are lost.
The restore records this, so hosts and auditors accept the gap.

The backup is compared with the checkpoints saved on this computer and those given with --seen. If
it contradicts one of them, or lacks one given with --seen, it is refused unless you give a reason
with --despite.

When the restored brokers are running, --finish repeats the blocks and host removals that this
computer knows and the backup lacks.`,
		Example: `  pim-ssh cluster restore pim-ssh-2026-11-23 --identity backup.key --why "INC-77 disks lost"
  pim-ssh cluster restore /backups/pim-ssh/ --identity backup.key --why INC-77 --out epoch
  pim-ssh cluster restore --finish`,
		Args: func(cmd *cobra.Command, args []string) error {
			if flags.finish {
				return cli.NoArgs(finishCommand)(cmd, args)
			}
			return cli.OneArg("BACKUP", restoreHint)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.finish {
				return finishRestore(cmd.Context(), env, flags.yes)
			}
			flags.backup = args[0]
			return runRestore(cmd.Context(), env, flags)
		},
	}

	set := cmd.Flags()
	set.StringVar(&flags.identity, "identity", "",
		"the `KEYFILE` with the private age key that decrypts the backup")
	set.StringVar(&flags.why, "why", "", "the reason, as `TEXT` that all users can read")
	set.StringVar(&flags.despite, "despite", "",
		"restore even if the backup contradicts a saved checkpoint or lacks one given with --seen; `TEXT` is the "+
			"reason, which all users can read")
	set.StringSliceVar(&flags.custodians, "custodian", nil,
		"also sign with this custodian's `KEY`: a file, or SHA256:… for a key in the ssh-agent (default: the "+
			"custodians' keys in the ssh-agent)")
	set.StringSliceVar(&flags.seen, "seen", nil,
		"a `CHECKPOINT` file that the backup must include, such as a host's /var/lib/pim-ssh/host/checkpoint or a "+
			"broker's record/checkpoint")
	set.Uint64Var(&flags.epoch, "epoch", 0,
		"start the epoch with this `NUMBER` (default: the next one); use it if brokers or hosts report a later epoch")
	set.BoolVar(&flags.finish, "finish", false, "repeat the blocks and host removals that the restore has lost")
	set.BoolVarP(&flags.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().StringVar(&flags.file, "out", "", "write the signed restore to `FILE` (default: restore)")
	return cmd
}

// restoreJSON describes the signed restore, as --json prints it.
type restoreJSON struct {
	File    string                 `json:"file"`
	Epoch   uint64                 `json:"epoch"`
	Events  uint64                 `json:"events"`
	Root    statement.Hash         `json:"root"`
	Policy  uint64                 `json:"policy"` // the policy's revision number
	Brokers []statement.BrokerName `json:"brokers"`
	// Lacks is how many events are known to have been logged after the backup. It comes from checkpoints (brokers'
	// signatures over the audit log) that are newer than the backup.
	Lacks    uint64         `json:"lacks"`
	BackupAt statement.Time `json:"backup_at"`         // time of the backup's last event; later events are lost
	Archived uint64         `json:"archived,omitzero"` // how many of the events are stored only in the archive

	// Blocks has a `pim-ssh block` command for each known block that the restore will undo, so that the operator can
	// repeat it.
	Blocks []string `json:"repeat_blocks,omitempty"`
}

func runRestore(ctx context.Context, env *cli.Env, flags restoreFlags) error {
	if flags.identity == "" {
		return cli.Usage(restoreHint, "--identity is required: give the private key that decrypts the backup")
	}
	if strings.TrimSpace(flags.why) == "" {
		return cli.Usage(restoreHint, "--why is required: the reason is kept in the audit log")
	}
	flags.file = cmp.Or(flags.file, "restore")
	if _, err := os.Lstat(flags.file); err == nil {
		return cli.Usage("choose another name with --out, or remove the file", "%s already exists", flags.file)
	}

	c, err := env.Offline()
	if err != nil {
		return err
	}
	// Accept a user who is merely eligible for an operator role. They cannot request the role now, because no broker is
	// running during a restore.
	if doc := c.Policy(); !doc.MayBe(statement.Operator, c.Person()) {
		return cli.Denied("ask one of: "+cli.List(doc.Admins(statement.Operator))+
			"; or if a steward has a newer signed policy file: pim-ssh login CHAINFILE --no-sso",
			"%s is not an operator in policy revision %d, the newest on this computer", c.Person(), doc.Revision)
	}

	keys, err := readIdentities(flags.identity)
	if err != nil {
		return err
	}
	r := &restoration{Connection: c, flags: flags}
	if err := r.read(ctx, keys); err != nil {
		return err
	}
	if err := r.compare(); err != nil {
		return err
	}
	return r.sign(ctx)
}

// readIdentities reads the secret keys from a file that age-keygen wrote.
func readIdentities(path string) ([]age.Identity, error) {
	data, err := bounded.ReadFile(path)
	if err != nil {
		return nil, cli.Invalid(restoreHint, "cannot read the backup's key: %v", err)
	}
	keys, err := age.ParseIdentities(bytes.NewReader(data))
	if err != nil {
		return nil, cli.Invalid("give the file that age-keygen -o created", "%s does not contain an age private key: %v", path, err)
	}
	return keys, nil
}

// nextEpoch returns the number of the epoch to start: --epoch, or else one more than the highest that this computer
// knows.
func (r *restoration) nextEpoch() (uint64, error) {
	newest := r.auditLog.State.Epoch().Number
	for _, seen := range r.saved {
		newest = max(newest, seen.Epoch)
	}
	signed, err := lastEpoch(r.Env)
	if err != nil {
		return 0, err
	}

	epoch := cmp.Or(r.flags.epoch, max(newest, signed)+1)
	if epoch <= newest {
		return 0, cli.Usage(fmt.Sprintf("use --epoch %d, or omit the flag", newest+1), "--epoch must be greater than %d, "+
			"the latest known epoch", newest)
	}
	return epoch, nil
}

// sign asks for confirmation, signs the restore with the operator's and the custodians' keys, and writes the file.
func (r *restoration) sign(ctx context.Context) error {
	epoch, err := r.nextEpoch()
	if err != nil {
		return err
	}
	head, _ := r.auditLog.Tree.Head(r.auditLog.Tree.Size())
	h, err := r.Head(statement.KindRestore, restoreLife)
	if err != nil {
		return err
	}
	body := statement.Restore{Head: h, Epoch: epoch, Size: head.Size, Root: head.Root, Why: r.flags.why,
		Despite: r.flags.despite, Backup: r.backupEnd()}
	if !allReadRestoreFields(r.auditLog.State) {
		body.Despite = body.DespiteText()
		body.Backup = statement.BackupEnd{}
	}

	custodians, err := r.custodians(ctx)
	if err != nil {
		return err
	}
	lost := blocklist.LostByRestore(r.Env, r.auditLog.State, r.auditLog.Last)
	printLost(r.Env, lost, lostRemovals(r.Env, func(name statement.HostName) statement.Key {
		host, _ := r.auditLog.State.Host(name)
		return host.Identity
	}))
	if err := r.confirm(ctx, body, custodians); err != nil {
		return err
	}

	proof, err := r.Sign(ctx, body, client.NoTouch)
	if err != nil {
		return err
	}
	if proof, err = r.countersign(ctx, proof, custodians); err != nil {
		return err
	}

	if err := r.check(proof); err != nil {
		return err
	}
	if err := r.write(proof, head); err != nil {
		return err
	}
	return errors.Join(noteEpoch(r.Env, epoch), r.print(body, lost))
}

// allReadRestoreFields reports whether the brokers, and all hosts in the backup, can parse the fields that release
// 0.4.0 added to the restore message.
//
// The brokers can if they use rules version 7 or later. Hosts must be checked one by one, because hosts with an older
// release keep working with such brokers. A host that could not parse the restore message would never sync again.
func allReadRestoreFields(state *fsm.State) bool {
	return state.Rules() >= feature.StatementsOf040 && !slices.ContainsFunc(state.Hosts(), func(h fsm.EnrolledHost) bool {
		return h.Readiness == nil || releaseBeforeRules7.MatchString(h.Readiness.Version)
	})
}

var releaseBeforeRules7 = regexp.MustCompile(`^0\.[0-3]\.`)

// check runs the restore through the brokers' state machine, and returns an error if they would refuse it.
func (r *restoration) check(proof statement.Proof) error {
	command, err := fsm.CommandFor(proof, r.Clock())
	if err == nil {
		_, err = fsm.Decide(r.auditLog.State, command.WithRulesOf(r.auditLog.State))
	}
	return err
}

// confirm shows what will be signed, and asks for confirmation. It returns an error if the user declines.
func (r *restoration) confirm(ctx context.Context, body statement.Restore, custodians []custodian) error {
	state := r.auditLog.State
	now := r.Clock()
	var ends []string
	for _, one := range state.Grants() {
		if phase := one.Grant.Phase(now); phase == broker.PhaseActive || phase == broker.PhaseWaiting {
			ends = append(ends, fmt.Sprintf("%s: %s uses %s on %s", one.Grant.ID, one.Grant.Person, one.Grant.Role,
				cli.Scope(one.Grant.Hosts, one.Grant.Labels)))
		}
	}
	const most = 8
	if len(ends) > most {
		ends = append(ends[:most], fmt.Sprintf("and %d more", len(ends)-most))
	}

	card := term.Card{Title: fmt.Sprintf("restore %d", body.Epoch), Fields: []term.Field{
		term.NewField("events", fmt.Sprintf("%d, root %s", body.Size, body.Root)),
		{Label: "archived", Lines: r.archived()},
		term.NewField("newest", r.Time(r.auditLog.Last)),
		term.NewField("policy", fmt.Sprintf("revision %d", state.Chain().Ref().Revision)),
		term.NewField("brokers", cli.List(r.brokers())),
		{Label: "custodians", Lines: custodianNames(custodians)},
		{Label: "ends", Lines: ends},
		{Label: "loses", Lines: r.losses()},
		{Label: "why", Lines: []string{body.Why}, Quoted: true},
		{Label: "despite", Lines: cli.NonEmpty(r.flags.despite), Quoted: true},
	}}
	return r.Agree(ctx, card, r.flags.yes, "end all grants and requests, and restore from this backup?",
		cli.Invalid("", "restore cancelled: nothing was written"))
}

// archived returns a line that says how many events are only in the archive, or nil if the backup has them all.
func (r *restoration) archived() []string {
	if r.backup.From == nil {
		return nil
	}
	return []string{backup.OnlyArchived(r.backup.From.Size())}
}

// losses says what may be lost with the events after the backup.
func (r *restoration) losses() []string {
	known := ""
	if r.lacks > 0 {
		known = fmt.Sprintf(" (at least %d events)", r.lacks)
	}
	return []string{
		fmt.Sprintf("everything recorded after %s%s, such as:", r.Time(r.auditLog.Last), known),
		"blocks, host enrolments and removals, MFA changes, reviews,",
		"and the audit log of grants, logins and commands",
		"hosts will report break-glass and console sessions again, and send back newer policy revisions",
	}
}

// brokers returns the sorted names of the brokers in the policy.
func (r *restoration) brokers() []statement.BrokerName {
	return lists.SortedKeys(r.Policy().Brokers)
}

// write creates the file that the brokers restore from, encrypted to each broker's key.
func (r *restoration) write(proof statement.Proof, head statement.LogHead) error {
	text, err := json.Marshal(proof)
	if err != nil {
		return err
	}

	to, err := totp.AgeRecipients(r.Policy())
	if err != nil {
		return err
	}

	tree := tiles.TreeAfter(r.backup.From.Edge(), nil)
	return writeEncrypted(r.flags.file, backup.RestoreKind, backup.Head{Signed: text, From: r.backup.From}, to, func(out *backup.Writer) error {
		add := func(leaf []byte, err error) error {
			tree.Add(leaf)
			return cmp.Or(err, out.Add(leaf))
		}
		for leaf, err := range r.backup.Leaves {
			if err := add(leaf, err); err != nil {
				return err
			}
		}
		for _, leaf := range r.added {
			if err := add(leaf, nil); err != nil {
				return err
			}
		}

		if own, _ := tree.Head(tree.Size()); own != head {
			return cli.Invalid("try again", "%s changed while it was being read", r.flags.backup)
		}
		return nil
	})
}

func (r *restoration) print(body statement.Restore, lost blocklist.Blocks) error {
	if rules := r.auditLog.State.Rules(); rules < event.Rules {
		r.Term.Warn("warning: the brokers will return to rules version %d, which lacks the safeguards of version %d. "+
			"As soon as the brokers are up, run: pim-ssh cluster rules %[2]d", rules, event.Rules)
		if rules < feature.RestoreEndsSSO && len(r.Policy().Issuers) > 0 {
			r.Term.Warn("until then, earlier SSO sessions work again, even those of blocked users")
		}
	}
	if r.JSON() {
		return r.Term.JSON(restoreJSON{File: r.flags.file, Epoch: body.Epoch, Events: body.Size, Root: body.Root,
			Policy:  body.Policy.Revision,
			Brokers: r.brokers(), Lacks: r.lacks, BackupAt: r.auditLog.Last, Archived: r.backup.From.Size(), Blocks: lost.Commands()})
	}

	name := filepath.Base(r.flags.file)
	r.Term.Result("%s", r.flags.file)
	r.Term.Info("signed; valid until %s. Copy the file to %s, stop pim-brokerd on all of them, then run on each:",
		r.Time(body.NotAfter), cli.List(r.brokers()))
	r.Term.Info("  pim-brokerd quarantine; pim-brokerd restore %s; systemctl start pim-brokerd", name)
	r.Term.Info("each host ends its sessions when it reconnects, or else when their grants expire; brokers cannot list those " +
		"granted after the backup, so check pim-ssh host list for hosts that stay offline")
	if r.backup.From != nil {
		r.Term.Info("if the machines are new, add --archive DIR (a copy of the archive) on at least one, so that it " +
			"has the old hash tiles")
	}

	r.Term.Info("then, here and on the other operators' computers, run: %s", finishCommand)
	r.Term.Info("repeat the other changes that were made after %s:", r.Time(r.auditLog.Last))
	r.Term.Warn("  ask who else was blocked: a computer knows only what was blocked when it last ran pim-ssh block")
	r.Term.Info("  remove hosts, reset MFA, and block the keys that pim-ssh alerts lists under block_forgotten")
	r.Term.Info("  a host that is missing from pim-ssh host list enrols again automatically, unless its token has " +
		"expired; then it needs a new token")
	return nil
}

// epochFile returns the path of the file that stores the highest epoch that this computer has signed or seen. Each
// restore needs a new, higher epoch number, and the file keeps two restores from using the same one.
func epochFile(env *cli.Env) (string, error) {
	return env.StatePath("epoch")
}

func lastEpoch(env *cli.Env) (uint64, error) {
	path, err := epochFile(env)
	if err != nil {
		return 0, err
	}
	data, err := bounded.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(strings.TrimSpace(string(data)), 10, 32)
}

// noteEpoch saves an epoch number on this computer, unless a higher number is already saved.
func noteEpoch(env *cli.Env, epoch uint64) error {
	path, err := epochFile(env)
	if err != nil {
		return err
	}
	if last, _ := lastEpoch(env); last >= epoch { // ignore read errors, so that a damaged file is overwritten
		return nil
	}
	return cli.WriteFile(path, []byte(strconv.FormatUint(epoch, 10)+"\n"), 0o600)
}
