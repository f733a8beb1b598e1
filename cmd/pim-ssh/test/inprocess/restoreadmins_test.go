package inprocess

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// laterRestore holds an audit log to back up, and the policy revisions that were signed after the backup.
type laterRestore struct {
	*auditLog
	newest     policy.Chain
	dave       ssh.Signer
	custodians []ssh.Signer
}

func newLaterRestore(t *testing.T, rules int) *laterRestore {
	s := newDeployment(t, "127.0.0.1:1")
	return &laterRestore{auditLog: s.newAuditLogWithRules(rules), newest: s.chain, dave: s.base.Keys["dave"]}
}

// sign returns the next revision with change applied. It does not adopt the revision.
func (r *laterRestore) sign(change func(*policy.Document), signers ...ssh.Signer) statement.Proof {
	r.t.Helper()
	doc := r.newest.Current().Sorted()
	change(&doc)
	return r.base.SignPolicyWith(r.newest.Next(doc, doc.Expires), signers...)
}

// add signs and adopts a revision that is not in the backup.
func (r *laterRestore) add(change func(*policy.Document), signers ...ssh.Signer) statement.Proof {
	r.t.Helper()
	proof := r.sign(change, signers...)
	next, err := r.newest.Adopt(proof)
	r.must(err)
	r.newest = next
	return proof
}

func (r *laterRestore) turnOnDelay(doc *policy.Document) {
	doc.Breakglass = r.base.Custodians(3600)
	doc.Stewards.Delay = 3600
	r.custodians = []ssh.Signer{r.base.Keys["c1"], r.base.Keys["c2"]}
}

// restore runs cluster restore some hours after the backup, and checks its exit code and message. The ssh-agent holds
// keys and the custodians' keys. If the command succeeds, restore replays the result as the brokers would.
func (r *laterRestore) restore(hours time.Duration, wantCode int, want string, keys ...ssh.Signer) {
	r.t.Helper()
	dave := clitest.NewUser(r.t, r.t.TempDir())
	dave.Env["SSH_AUTH_SOCK"] = signtest.Agent(r.t, append(keys, r.custodians...)...)
	joining := *r.deployment
	joining.chain = r.newest
	joining.join(dave, "dave")
	dave.Now = func() time.Time { return time.Now().Add(hours * time.Hour) }
	file, identity := r.backup(dave.Dir, r.checkpoint())
	made := filepath.Join(dave.Dir, "made")
	_, stderr, code := dave.Run("cluster", "restore", file, "--identity", identity, "--why", "fire", "--yes", "--out", made)
	if code != wantCode || !strings.Contains(stderr, want) {
		r.t.Fatalf("exit %d, want %d and %q:\n%s", code, wantCode, want, stderr)
	}
	if code != 0 || r.newest.Current().Brokers["b1"] != r.chain.Current().Brokers["b1"] {
		return // there is no file, or only the new broker can open it
	}
	_, events := r.openRestore(made)
	log, _ := verifylog.NewReplayAfter(nil, statement.TimeOf(dave.Now()))
	for _, e := range events {
		leaf, err := event.Encode(e)
		r.must(err)
		_, err = log.Take(leaf)
		r.must(err)
	}
	if got := log.State().Chain().Ref(); got != r.newest.Ref() {
		r.t.Errorf("restored revision %d, want %d", got.Revision, r.newest.Ref().Revision)
	}
}

func auditors(people ...statement.Person) func(*policy.Document) {
	return func(doc *policy.Document) { doc.Auditors = people }
}

func TestRestoreEnforcesPolicyDelayOnRevisionsNewerThanBackup(t *testing.T) {
	for _, rules := range []int{6, event.Rules} {
		r := newLaterRestore(t, rules)
		r.add(r.turnOnDelay, r.dave)
		r.add(auditors("erin"), r.dave)
		r.restore(0, 3, "policy revision 3 does not take effect until", r.dave)
		r.restore(2, 0, "hosts that do not have policy revision 3 yet", r.dave)
	}
}

func TestRestoreToNewBrokersNeedsCustodiansIfPolicyHasDelay(t *testing.T) {
	r := newLaterRestore(t, event.Rules)
	r.add(r.turnOnDelay, r.dave)
	before := r.newest
	replace := func(doc *policy.Document) {
		b := doc.Brokers["b1"]
		b.Identity = signtest.Public(brokertest.Key(t))
		doc.Brokers = map[statement.BrokerName]policy.Broker{"b1": b}
	}
	r.add(replace, r.dave)
	r.restore(2, 3, "policy revision 3 replaces every broker", r.dave)
	r.newest = before
	r.add(replace, append(r.custodians, r.dave)...)
	r.restore(0, 0, "revision 3", r.dave)
}

func TestRestoreDiscardsPolicyRevisionPendingInBackup(t *testing.T) {
	r := newLaterRestore(t, event.Rules)
	r.file(r.add(r.turnOnDelay, r.dave))
	r.file(r.sign(auditors("erin"), r.dave))
	r.restore(2, 0, "policy revision 3 was waiting at the time of the backup, and the restore discards it", r.dave)
	before := r.newest
	r.add(auditors("gwen"), r.dave)
	r.restore(2, 3, "have the custodians sign it too", r.dave)
	r.newest = before
	r.add(auditors("gwen"), append(r.custodians, r.dave)...)
	r.restore(0, 0, "revision 3", r.dave)
}

// The rules are raised under the backup's policy, with a key that it lists. The restore itself needs MFA.
func TestRestoreNeedsSecurityKeyEvenIfBackupPredatesMFA(t *testing.T) {
	r := newLaterRestore(t, 6)
	securityKey := brokertest.SecurityKey("dave")
	r.add(func(doc *policy.Document) {
		doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: map[string]string{"tier": "web"}}}
	}, r.dave)
	r.add(func(doc *policy.Document) { brokertest.AddSecurityKeys(doc, "dave") }, r.dave)
	r.add(func(doc *policy.Document) { brokertest.RequireAdminFactor(doc, policy.SecurityKey) }, securityKey)
	r.restore(0, 3, "must be signed with a security key", r.dave)
	r.restore(0, 0, "revision 4", r.dave, securityKey)

	r.add(func(doc *policy.Document) {
		doc.People["dave"] = policy.PersonEntry{Keys: []statement.Key{signtest.Public(securityKey)}, Account: "dave"}
	}, securityKey)
	r.restore(0, 0, "revision 5", r.dave, securityKey)
	r.restore(0, 3, "a key that revision 1 lists for you", securityKey)
}
