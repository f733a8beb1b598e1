package lyingbrokers

import (
	crand "crypto/rand"
	"encoding/json/v2"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing/fstest"
	"time"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

const (
	minute statement.Seconds = 60
	hour                     = 60 * minute
)

// Every test policy has these roles, which both listed users and SSO users can request. It also has a few random roles,
// each of which tests one way to get access (a model.Way).
const (
	sharedRole   = "shared"    // gives a login to the account deploy, and sudo from it; CI jobs can request it too
	twinRole     = "twin"      // like sharedRole, but without sudo
	dbSudoRole   = "db-sudo"   // sudo from the holder's own account, with an offline limit
	rootSudoRole = "root-sudo" // like dbSudoRole, but with other sudo rules and no offline limit
)

// deployment is the initial state of a simulated history. It has the first policy revision, and a host that has just
// enrolled.
type deployment struct {
	*generate.Deployment
	host       generate.Host
	ways       []statement.RoleName // the roles for the randomly chosen model.Way values
	files      map[string][]byte    // the contents of the host's state directory
	identity   statement.Key        // the host's identity key
	checkpoint string               // the signed checkpoint of auditLog
}

// hostWays returns all the ways to get access that the model knows, except admin roles, which give no access to a host.
func hostWays() []model.Way {
	return slices.DeleteFunc(slices.Clone(model.AllWays), func(way model.Way) bool { return way == model.WayAdminRole })
}

func newDeployment(r *rand.Rand, env *environment) *deployment {
	d := &deployment{host: generate.Pick(r, generate.Hosts[0], generate.Hosts[2], generate.Hosts[3])}
	// Leave out the ways to get access that the fixed roles and the plots already test.
	ways := slices.DeleteFunc(hostWays(), func(way model.Way) bool {
		return slices.Contains([]model.Way{model.WayListedApproval, model.WaySharedAccount, model.WayExtension,
			model.WaySudo, model.WaySSORequester, model.WayCommand}, way)
	})
	// List WayFallback a second time, so that it is picked more often. Its requests are granted only about half as
	// often as those of the other ways.
	ways = append(ways, model.WayFallback)

	for _, i := range r.Perm(len(ways))[:3] {
		d.ways = append(d.ways, statement.RoleName(ways[i]))
	}

	d.Deployment = generate.New(r, func(doc *policy.Document) { d.shapePolicy(r, doc) })
	d.enrol(env)
	d.checkpoint = string(must(logtree.Sign(logtree.Checkpoint{Deployment: d.Chain.Deployment(), LogHead: auditLog().Head},
		generate.PlainKey("b1 log").Signer())))
	return d
}

// shapePolicy adds the roles that every test policy has, and makes every role apply to the host under test.
func (d *deployment) shapePolicy(r *rand.Rand, doc *policy.Document) {
	d.shrinkPolicy(doc)
	base := policy.Role{Eligible: []policy.Name{"corp:dev", "engineers"}, Longest: 2 * hour, Default: 30 * minute,
		Approvals: policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}, Pending: hour,
		Offline: policy.Offline{Mode: policy.OfflineWindow}}
	twin := base
	dbSudo := base
	rootSudo := base

	twin.Accounts = []statement.Account{"deploy"}
	twin.Eligible = []policy.Name{"corp:dev", "deploy-job", "engineers"}
	shared := twin
	shared.SudoFrom = "deploy"
	shared.ByLabel = true
	shared.Sudo = []policy.SudoRule{{As: "root", Commands: []policy.Command{"/usr/bin/systemctl restart app"}}}

	dbSudo.Sudo = []policy.SudoRule{{As: "postgres", Commands: []policy.Command{policy.All}}}
	dbSudo.Offline = generate.Pick(r, policy.Offline{Mode: policy.OfflineStrict},
		policy.Offline{Mode: policy.OfflineGrace, Grace: 5 * minute})
	dbSudo.OwnAccount = policy.OwnAccountOpen

	rootSudo.Sudo = []policy.SudoRule{{As: "postgres", Commands: []policy.Command{"/usr/bin/id"}},
		{As: "root", Commands: []policy.Command{"/usr/bin/id"}}}
	maps.Copy(doc.Roles, map[statement.RoleName]policy.Role{sharedRole: shared, twinRole: twin, dbSudoRole: dbSudo,
		rootSudoRole: rootSudo})

	byTier := policy.Selector{Labels: map[string]string{"tier": d.host.Under(doc).Labels["tier"]}}
	for _, name := range slices.Sorted(maps.Keys(doc.Roles)) {
		role := doc.Roles[name]
		role.Hosts = generate.Pick(r, policy.Selector{Any: true}, byTier, byTier)
		role.Record = policy.RecordNone
		if !role.HasLogins() && len(role.Sudo) == 0 {
			role.Accounts = []statement.Account{"postgres"}
		}
		role.Dated = d.includeHost(role.Dated)
		role.Active = d.includeHost(role.Active)
		doc.Roles[name] = role
	}
}

// includeHost adds the host to each eligibility entry that names hosts, and drops any duplicates that result.
func (d *deployment) includeHost(entries []policy.Eligibility) (kept []policy.Eligibility) {
	for _, e := range entries {
		if e.Hosts != nil && len(e.Hosts.Names) > 0 && !slices.Contains(e.Hosts.Names, d.host.Name) {
			e.Hosts.Names = slices.Sorted(slices.Values(append(e.Hosts.Names, d.host.Name)))
		}
		if !slices.ContainsFunc(kept, func(k policy.Eligibility) bool { return k.String() == e.String() }) {
			kept = append(kept, e)
		}
	}
	return kept
}

// shrinkPolicy removes what the history does not need. Reading revisions takes more time than anything else.
func (d *deployment) shrinkPolicy(doc *policy.Document) {
	maps.DeleteFunc(doc.Roles, func(name statement.RoleName, _ policy.Role) bool {
		return !slices.Contains(d.ways, name)
	})

	roles := string(must(json.Marshal(doc.Roles)))
	if !strings.Contains(roles, "partner") {
		delete(doc.Issuers, "partner")
	}
	for name, user := range doc.People {
		if !strings.Contains(roles, `"passkeys"`) {
			user.Passkeys = nil
		}
		if !strings.Contains(roles, "partner") {
			delete(user.Subjects, "partner")
		}
		doc.People[name] = user
	}
	if corp := doc.Issuers["corp"]; corp.KeysURL == "" {
		corp.Keys = []idtoken.Key{generate.Provider("corp").Public}
		doc.Issuers["corp"] = corp
	}

	delete(doc.Pools, "vm")
	delete(doc.Machines, "web-vm")
	delete(doc.Issuers, "cloud")
	doc.HostLabels = nil
}

func (d *deployment) enrol(env *environment) {
	dir := must(os.MkdirTemp(env.dir, "enrolment-"))
	defer os.RemoveAll(dir)
	secret := generate.PlainKey("token " + string(d.host.Name)).Private().Seed()
	token := must(json.Marshal(storage.TokenFile{Chain: d.Chain.Proofs(), Token: d.HostToken(d.Admission(d.host)),
		Secret: secret}))
	agentDir := must(storage.NewAgentDir(dir, discard, func() time.Time { return d.host.Admitted.Std() }))
	must(agentDir.Enrol(token, hosttest.MachineID, generate.Pick(d.Rand, statement.Ed25519, statement.P384), crand.Reader))
	d.identity = must(storage.PublicKey(must(agentDir.LoadEnrolment()).Identity))

	d.files = map[string][]byte{}
	check(fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		// Copy every file except those in the policy directory. That directory holds only revision 1, which is also in
		// the enrolment file.
		if err == nil && !entry.IsDir() && filepath.Dir(path) != storage.PolicyDir {
			d.files[path], err = os.ReadFile(agentDir.Path(path))
		}
		return err
	}))
}

// auditLog returns the simulated brokers' audit log, which stays the same even across a restore. One dummy event is
// enough, because hosts do not read events.
var auditLog = sync.OnceValue(func() hosttest.AuditLog {
	log := hosttest.AuditLog{Files: fstest.MapFS{}}
	head, files, err := tiles.Grow(statement.LogHead{}, log.Source(), [][]byte{[]byte("event")})
	check(err)
	for _, f := range files {
		log.Files[f.Path] = &fstest.MapFile{Data: f.Data}
	}
	log.Head = head
	return log
})
