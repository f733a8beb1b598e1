package policyedit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/term"
)

// partialSuffix marks a signed policy file whose last revision still lacks signatures.
const partialSuffix = ".partial"

// Help texts of the flags that several commands have.
const (
	upgradeUsage  = "switch to the newest policy version, which every host, broker and user must then be able to read"
	pinHostsUsage = "pin the hosts that former operators enrolled, so that their keys cannot add more"
)

// RevisionFlags holds the flags and the argument of policy sign. The commands that propose and approve use a subset.
type RevisionFlags struct {
	cli.SignFlags
	File, Out, Chain, Person, Custodian string
	First, pinHosts, upgrade            bool
	ifRevision                          *uint64 // the revision that must be in force; nil without --if-revision

	// IsEdit is true if the revision was made by applying one change to the current policy. It is false if the user
	// supplied a whole policy.yaml, which may be outdated and so undo other stewards' changes.
	IsEdit    bool
	ChoseTerm bool // the user asked for the revision's term in this command
}

// signedJSON is what policy sign prints with -o json.
type signedJSON struct {
	File       string         `json:"file"`
	Revision   uint64         `json:"revision"`
	Hash       statement.Hash `json:"hash"`
	Signatures int            `json:"signatures"`
	Needed     int            `json:"needed"`
	Complete   bool           `json:"complete"`

	// How many custodians (holders of break-glass keys) have signed, and how many must. Both are omitted for a revision
	// that involves only stewards.
	Custodians       int `json:"custodians,omitzero"`
	CustodiansNeeded int `json:"custodians_needed,omitzero"`
}

// SignFile implements pim-ssh policy sign. It signs a policy.yaml as the next revision, or adds a signature to a signed
// policy file, and writes the result to a file. It publishes nothing.
func SignFile(ctx context.Context, env *cli.Env, flags RevisionFlags) error {
	data, err := ReadText(flags.File, bounded.ReadSigned)
	if err != nil {
		return err
	}
	if isChainFile(data) {
		if flags.ifRevision != nil {
			return alreadySigned(flags.File)
		}
		return cosign(ctx, env, flags, data)
	}

	chain, j, err := chainToFollow(ctx, env, flags)
	if err != nil {
		return err
	}
	s, err := parseSource(flags.File, data)
	if err != nil {
		return err
	}
	PrintNotes(env, s.Notes)
	if err := flags.checkRevision(chain); err != nil {
		return err
	}
	r, err := j.draft(ctx, env, chain, s.File, flags)
	if err != nil {
		return err
	}

	// Skip the confirmation if nobody can answer, so that scripts need no --yes. If the file undoes published changes,
	// draft has refused those scripts.
	if !flags.Yes && term.IsTerminal(os.Stdin) {
		err := r.confirm(ctx, env, flags.Custodian != "", flags.Yes, "sign this revision?")
		if err != nil && (!errors.Is(err, term.ErrNoInput) || len(r.undone.Lines) > 0) {
			return err
		}
	}
	if err := j.signToFile(ctx, env, flags, r); err != nil {
		return err
	}
	s.saveOrigin(env, chain, r)
	return nil
}

// isChainFile reports whether data looks like a signed policy file, rather than a policy.yaml. It verifies nothing.
func isChainFile(data []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(text.Decode(data)), []byte(`{"payload"`))
}

// draft builds the next revision from a policy file, without signing it. It checks the revision, and prints warnings to
// the steward who is about to sign it first.
func (j joined) draft(ctx context.Context, env *cli.Env, chain policy.Chain, file policyfile.File, flags RevisionFlags) (Revision, error) {
	if !file.HasLifetime && j.online {
		file.Lifetime = defaultValidity(ctx, j.c)
	}
	next := file.Next(chain, env.Clock().Add(file.Lifetime))
	if err := cmp.Or(checkNotOfOtherProfile(env, chain, &next), file.CheckHours(chain.Current())); err != nil {
		return Revision{}, err
	}

	if flags.upgrade {
		next.V = policy.Version
	} else if next.HasSSO() && !chain.Current().HasSSO() { // SSO never starts with its older, weaker rules
		next.V = max(next.V, policy.SSOVersion)
	}
	unpinned, err := j.pinHosts(ctx, chain, &next, flags.pinHosts)
	if err != nil {
		return Revision{}, err
	}

	r, err := newRevision(chain, next)
	if err != nil {
		return Revision{}, err
	}
	r.isEdit = flags.IsEdit
	if _, err := j.inspect(ctx, env, &r, flags); err != nil {
		return Revision{}, err
	}
	if r.undone, err = j.checkUndoing(ctx, env, chain, file, flags); err != nil {
		return Revision{}, err
	}

	if unpinned != "" {
		env.Term.Warn("%s\n  to pin them, in this revision or a later one: pim-ssh policy propose --pin-hosts", unpinned)
	}
	j.warnOfChangedTerm(ctx, env, r, file.Lifetime, flags.ChoseTerm || !file.HasLifetime)
	PrintRemarks(env.Term.Warn, "warning", file.Joined)
	return r, nil
}

// inspect checks a revision before anyone signs it, and prints warnings about it. On a terminal, it prints the list of
// changes before the warnings, so that a long list does not scroll the warnings off the screen.
func (j joined) inspect(ctx context.Context, env *cli.Env, r *Revision, flags RevisionFlags) (signedAnother bool, _ error) {
	j.readEffects(ctx, r)
	if env.Term.Short() {
		lines, summary := policyfile.ShortDifference(r.before.Current(), r.doc)
		env.Term.StderrCard(r.card(lines))
		r.summary = &term.Card{Fields: []term.Field{{Label: "summary", Lines: summary}}}
	}

	if err := j.checkNumberIsFree(ctx, *r); err != nil {
		// If the brokers already have a revision with this number, tell the user that someone else published first. For
		// "policy sign FILE", return the plain error instead, because the real cause may be an outdated --chain file.
		signsToFile := flags.File != ""
		if !signsToFile && isOvertaken(ctx, j.c, *r) {
			return false, lostRace(j.c, r.before, r.isEdit)
		}
		return false, err
	}
	if err := j.checkReadable(ctx, env, *r, flags.AllowUnreadable); err != nil {
		return false, err
	}
	if err := j.checkFirstP384CA(ctx, *r); err != nil {
		return false, err
	}

	j.warnOfChanges(ctx, env, *r)
	j.warnOfUnseenRevision(ctx, *r)
	return j.warnOfSecondSignature(*r)
}

// chainToFollow returns the policy history that the new revision will extend. If the user has joined that deployment,
// it also returns their connection to it.
func chainToFollow(ctx context.Context, env *cli.Env, flags RevisionFlags) (policy.Chain, joined, error) {
	switch {
	case flags.First && flags.Chain != "":
		return policy.Chain{}, joined{}, cli.Usage("pim-ssh policy sign FILE --first",
			"--first and --chain cannot be used together")
	case flags.First:
		return policy.Chain{}, joined{}, nil
	case flags.Chain == "":
		c, err := env.Offline()
		if errors.Is(err, client.ErrNotJoined) {
			err = cli.Invalid("pim-ssh policy sign FILE --first for a new deployment, or pim-ssh login "+
				"CHAINFILE with the file from a steward",
				"%v", err)
		}
		if err != nil {
			return policy.Chain{}, joined{}, err
		}
		j := update(ctx, c)
		return c.Chain(), j, nil
	}

	data, err := bounded.ReadSigned(flags.Chain)
	if err != nil {
		return policy.Chain{}, joined{}, cli.Invalid("pim-ssh policy sign FILE --chain CHAINFILE", "%v", err)
	}
	chain, err := client.ReadChain(data)
	if err != nil {
		return policy.Chain{}, joined{}, cli.Denied("ask a steward for the signed policy file",
			"the signed policy file %s failed verification: %v", flags.Chain, err)
	}

	if c, err := env.Offline(); err == nil && c.Chain().Deployment() == chain.Deployment() {
		return chain, update(ctx, c), nil
	}
	return chain, joined{}, nil
}

// Revision is a policy revision that is being signed.
type Revision struct {
	before policy.Chain // the earlier revisions; zero for the first revision
	doc    *policy.Document
	proof  statement.Proof // the payload, and the signatures collected so far
	// IsEdit is true if the revision was made by applying one change to the current policy, and false if it comes from
	// a whole policy.yaml.
	isEdit bool

	labelEffects hostview.LabelEffects // how the revision's label changes affect hosts and access
	affected     term.Field            // the grants and requests that the revision ends or changes
	undone       term.Field            // the published changes that it undoes, which its author may not have seen
	// The summary is set if the full list of changes has already been printed. The confirmation prompt then shows this
	// short version instead.
	summary     *term.Card
	isConfirmed bool // the signer has seen the revision and agreed to sign it
}

// newRevision returns a revision that nobody has signed yet.
func newRevision(before policy.Chain, next policy.Document) (Revision, error) {
	payload, err := policy.Draft(next)
	if err != nil {
		return Revision{}, err
	}
	doc, err := policy.Parse(payload)
	return Revision{before: before, doc: doc, proof: statement.Proof{Payload: payload}}, err
}

// signedBy returns the policy that lists the stewards who must sign this revision. That is the previous revision,
// except that the first revision lists its own signers.
func (r Revision) signedBy() *policy.Document {
	if r.doc.Revision == 1 {
		return r.doc
	}
	return r.before.Current()
}

// Ref returns the revision's number and hash.
func (r Revision) Ref() statement.PolicyRef {
	return statement.PolicyRef{Revision: r.doc.Revision, Hash: r.proof.Hash()}
}

// proofs returns the earlier revisions followed by this one.
func (r Revision) proofs() []statement.Proof { return append(r.before.Export(), r.proof) }

// NewWarnings returns the lint warnings that the new policy has and the old policy does not. Settings with the same
// warning share a line.
func NewWarnings(before, after *policy.Document, now statement.Time) (lines []string) {
	known := map[string]bool{}
	for _, warning := range lint.Warnings(before, now) {
		known[warning.Error()] = true
	}
	var causes []string
	settings := map[string][]string{}
	for _, warning := range lint.Warnings(after, now) {
		if line := warning.Error(); !known[line] {
			causes = lists.AppendNew(causes, warning.Msg)
			settings[warning.Msg] = append(settings[warning.Msg], strings.TrimSuffix(line, ": "+warning.Msg))
		}
	}
	for _, cause := range causes {
		lines = append(lines, strings.Join(settings[cause], ", ")+": "+cause)
	}
	return lines
}

// withEffects appends the revision's effects on hosts to its list of changes.
func (r Revision) withEffects(lines []string) []string {
	lines = append(lines, policyfile.NewlyGrantOnly(r.before.Current(), r.doc)...)
	lines = append(lines, policyfile.NewlyRefused(r.before, r.doc)...)
	if len(lines) == 0 {
		lines = []string{"only the revision number and the expiry date"}
	}
	return lines
}

// change shows what the revision changes, and whose access that affects.
func (r Revision) change() term.Card {
	affected := []term.Field{r.affected, r.leaversField()}
	if r.summary != nil {
		return r.summary.With(affected)
	}
	return r.card(policyfile.Difference(r.before.Current(), r.doc)).With(affected)
}

func (r Revision) card(difference []string) term.Card {
	return term.Card{Title: fmt.Sprintf("policy revision %d", r.doc.Revision), Fields: slices.Concat(
		[]term.Field{{Label: "changes", Lines: r.withEffects(difference)}}, r.labelEffects.Fields(),
		[]term.Field{term.NewField("hash", r.proof.Hash().String())})}
}

// cosign adds a signature to a signed policy file from another steward, after showing the revision and asking for
// confirmation.
func cosign(ctx context.Context, env *cli.Env, flags RevisionFlags, data []byte) error {
	proofs, err := client.ParseChainFile(data)
	if err != nil {
		return cli.Invalid("ask the steward for the file again", "%s is not a signed policy file: %v", flags.File, err)
	}

	r := Revision{proof: proofs[len(proofs)-1]}
	if len(proofs) > 1 {
		if r.before, err = client.VerifyChain(proofs[:len(proofs)-1]); err != nil {
			return cli.Denied("do not sign; show the file to the other stewards", "%s failed verification: %v", flags.File,
				err)
		}
	}
	if r.doc, err = policy.Parse(r.proof.Payload); err == nil {
		_, err = r.signatures()
	}
	if err != nil {
		return cli.Denied("do not sign; show the file to the other stewards", "%s: %v", flags.File, err)
	}

	// Leave j empty if this computer has not joined the deployment. That is normal for custodians, and for stewards who
	// are signing a new deployment's first revision.
	var j joined
	if c, err := env.Offline(); err == nil {
		j = update(ctx, c)
	}
	if err := j.checkFollows(r, flags.File); err != nil {
		return err
	}
	if _, err := j.inspect(ctx, env, &r, flags); err != nil {
		return err
	}

	if !flags.Yes {
		if err := r.confirm(ctx, env, flags.Custodian != "", flags.Yes, "add your signature to this revision?"); err != nil {
			return err
		}
	}

	if flags.Out == "" {
		flags.Out = strings.TrimSuffix(flags.File, partialSuffix)
	}
	return j.signToFile(ctx, env, flags, r)
}

// confirm asks the user whether to sign the revision. The prompt shows what changes, who has signed so far, and any
// lint warnings that the previous revision did not have.
func (r *Revision) confirm(ctx context.Context, env *cli.Env, asCustodian, yes bool, question string) error {
	have, err := r.signatures()
	if err != nil {
		return err
	}
	card := r.change().With(signerFields(have.Stewards, have.Custodians)).With([]term.Field{
		{Label: "applies", Lines: r.timing(asCustodian)},
		{Label: "warnings", Lines: NewWarnings(r.before.Current(), r.doc, env.Clock())},
		r.undone,
	})
	if len(r.undone.Lines) > 0 {
		question = "undo these published changes, and " + question
	}
	err = env.Agree(ctx, card, yes, question, ErrNotSigned)
	r.isConfirmed = err == nil
	return err
}

// checkBrokers refuses a revision that removes or renames every broker, because the Raft cluster would have no voting
// member left.
//
// Brokers refuse such a revision too, but it must be caught before it is signed. Adding a corrected revision after it
// would not help: restoring a cluster replays every revision, including the bad one.
func (r Revision) checkBrokers() error {
	before := lists.SortedKeys(r.before.Current().Brokers)
	if len(before) == 0 || slices.ContainsFunc(before, func(name statement.BrokerName) bool {
		_, kept := r.doc.Brokers[name]
		return kept
	}) {
		return nil
	}
	return cli.Invalid(fmt.Sprintf("give a new broker one of the old names: pim-brokerd init --name %s --address HOST:PORT", before[0]),
		"the policy keeps none of the brokers of the previous revision (%s), so no broker could vote", before)
}

// ErrNotSigned is returned when the steward answers no.
var ErrNotSigned = errors.New("nothing was signed")

// signToFile signs a revision and writes the signed policy file. The file name ends in .partial if more signatures are
// needed.
func (j joined) signToFile(ctx context.Context, env *cli.Env, flags RevisionFlags, r Revision) error {
	if err := r.checkBrokers(); err != nil {
		return err
	}
	if err := context.Cause(ctx); err != nil { // the user pressed Ctrl-C while waiting for brokers
		return err
	}
	// Check the output file before signing, because a signature cannot be taken back.
	if err := CheckReplaceable(flags.Out); err != nil {
		return err
	}

	signer, err := findSigner(ctx, env, flags, r)
	if err != nil {
		return err
	}
	if err := j.addSignature(ctx, &r, signer); err != nil {
		return err
	}
	announced, complete, err := r.complete()
	if err != nil {
		return err
	}

	path := cmp.Or(flags.Out, "policy.chain")
	if !complete {
		path += partialSuffix
	}
	data, err := client.FormatChainFile(r.proofs())
	if err != nil {
		return err
	}

	_, missing := os.Lstat(path)
	if err := cli.WriteFile(path, data, 0o644); err != nil {
		return err
	}
	if missing == nil {
		env.Term.Info("replaced the existing file %s", path)
	}
	return printSigned(env, r, path, complete, announced)
}

// complete reports whether the revision has enough signatures. If it does, but takes effect only after a delay, the
// "announced" result is non-nil.
func (r Revision) complete() (announced *policy.Announced, complete bool, err error) {
	if r.doc.Revision == 1 {
		_, err = policy.Genesis(r.proof)
	} else {
		_, err = r.before.Advance(r.proof)
	}
	switch {
	case errors.As(err, &announced):
		return announced, true, nil
	case errors.Is(err, policy.ErrUnsigned):
		return nil, false, nil
	}
	return nil, err == nil, err
}

func printSigned(env *cli.Env, r Revision, path string, complete bool, announced *policy.Announced) error {
	have, err := r.signatures()
	if err != nil {
		return err
	}
	if env.JSON() {
		return env.Term.JSON(signedJSON{path, r.doc.Revision, r.proof.Hash(), len(have.Stewards),
			have.Threshold, complete, len(have.Custodians), have.Needed})
	}

	if !r.isConfirmed {
		env.Term.StderrCard(r.change())
	}
	env.Term.Result("%s", path)

	switch {
	case !complete:
		r.printMissing(env, have, path)
	case r.doc.Revision == 1:
		env.Term.Info("the deployment ID is %s; start the deployment with: pim-brokerd bootstrap %s", r.proof.Hash(), path)
	case announced != nil && len(announced.Stewards) > 0:
		env.Term.Info("it takes effect %s after it is published, unless a steward stops it; nobody should join with this "+
			"file before then", announced.Delay.TextInOneUnit())
		env.Term.Info("to skip the delay, have %s sign it too: pim-ssh policy sign %s --custodian NAME --key FILE",
			text.Count(r.before.Current().Breakglass.Needed-len(have.Custodians), "more custodian"), path)
		env.Term.Info("publish it with: pim-ssh policy propose %s", path)
	case announced != nil:
		env.Term.Info("custodians %s signed it instead of the stewards: it takes effect %s after the brokers receive "+
			"it, unless the stewards sign another revision",
			cli.List(announced.By), announced.Delay.TextInOneUnit())
		env.Term.Info("send it to the brokers with: pim-ssh policy propose %s", path)
		env.Term.Info("once it is in effect, the new stewards join with: pim-ssh login %s --no-sso", path)
	default:
		env.Term.Info("publish it with: pim-ssh policy propose %s", path)
	}
	return nil
}

// CheckReplaceable returns an error if path is an existing policy.yaml. Overwriting it with a signed policy file would
// lose its YAML comments for good, because the signed policy does not contain them.
func CheckReplaceable(path string) error {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	data, _ := bounded.ReadFile(path) // an unreadable file fails to parse below
	if _, err := policyfile.Parse(path, data); err != nil {
		return nil
	}
	return cli.Usage("choose another name with --out", "%s is a policy.yaml, so it was not replaced", path)
}
