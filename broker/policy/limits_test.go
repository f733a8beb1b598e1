package policy

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// withEverySection returns withEveryField's policy with custodians, the workload identity ci and the pool web. No
// listed user has an SSO account.
func withEverySection() Document {
	d := withEveryField()
	d.Breakglass = withBreakglass().Breakglass
	d.Machines = map[statement.Person]Machine{"ci": {Issuer: "corp", Claims: numbered(1), Lasts: hour}}
	d.Pools = map[statement.PoolName]Pool{"web": {Names: "web-*", Networks: []string{"10.0.0.0/8"}, Most: 1,
		Silence: MinSilence, Keys: keys("pool")}}
	for name, entry := range d.People {
		entry.Subjects = map[statement.IssuerName]string{"corp": ""}
		d.People[name] = entry
	}
	return d
}

// numbered returns a map with count entries, for use as labels or claims.
func numbered(count int) map[string]string {
	all := map[string]string{}
	for i := range count {
		all[fmt.Sprint("n", i)] = "x"
	}
	return all
}

// A problemCase changes withEverySection's policy. Each line of want must appear in one reported problem, and there
// must be no other problems.
type problemCase struct {
	change func(*Document)
	want   string
}

func checkProblems(t *testing.T, cases map[string]problemCase) {
	t.Helper()
	for name, c := range cases {
		doc := withEverySection()
		c.change(&doc)
		got, _ := errors.AsType[Problems](doc.Check())
		want := strings.FieldsFunc(c.want, func(r rune) bool { return r == '\n' })
		if !slices.EqualFunc(got, want, func(p Problem, part string) bool { return strings.Contains(p.Error(), part) }) {
			t.Errorf("%s: got %q, want %q", name, got.Error(), c.want)
		}
	}
}

func TestPolicyCheckEnforcesLimitsOnUsersStewardsAndBrokers(t *testing.T) {
	bob := func(change func(*PersonEntry)) func(*Document) {
		return func(d *Document) { changeAt(d.People, "bob", change) }
	}
	threshold := func(n int) func(*Document) { return func(d *Document) { d.Stewards.Threshold = n } }
	b2 := func(name statement.BrokerName, address string, ca statement.Key) func(*Document) {
		return func(d *Document) {
			d.Brokers[name] = Broker{Address: address, Identity: key("b2"), CA: ca, Log: key("b2-log")}
		}
	}
	hash := strings.Repeat("ab", 32)
	stops := func(stopped string, revision uint64, delay statement.Seconds) func(*Document) {
		return func(d *Document) {
			d.Stops = stopped
			d.Revision = revision
			d.Previous = strings.Repeat(hash, int(revision-1))
			d.Stewards.Delay = delay
		}
	}
	checkProblems(t, map[string]problemCase{
		"a user in capitals":   {func(d *Document) { d.People["Ivan"] = person("ivan") }, "user name"},
		"a group in capitals":  {func(d *Document) { d.Groups["All"] = d.Operators }, "lower-case"},
		"a key twice":          {bob(func(p *PersonEntry) { p.Keys = keys("bob", "bob") }), "listed twice"},
		"a passkey twice":      {func(d *Document) { setPasskeys(d, "bob", passkey("bob"), passkey("bob")) }, "listed twice"},
		"an account with a *":  {bob(func(p *PersonEntry) { p.Account = "bob*" }), "login name"},
		"64 signatures in all": {threshold(62), "lists only 1"},
		"64 stewards":          {threshold(64), "lists only 1\nrequires 66"},
		"65 stewards":          {threshold(65), "at most 64\nlists only 1\nrequires 67"},
		"a broker in capitals": {b2("B2", "b2:7443", key("b2-ca")), "lower-case"},
		"one address for two":  {b2("b2", "b1:7443", key("b2-ca")), "already the address"},
		"a CA that is no key":  {b2("b2", "b2:7443", "none"), "brokers.b2.ca"},
		"a stop of no hash":    {stops("none", 2, hour), "stops"},
		"a stop without delay": {stops(hash, 2, 0), "stops"},
		"a stop comes first":   {stops(hash, 1, hour), "stops"},
		"a directory's account in format 2": {func(d *Document) {
			*d = example()
			changeAt(d.People, "bob", func(p *PersonEntry) { p.Account = "Bob" })
		}, "format 4"},
		"the most custodians": {func(d *Document) {
			for i := len(d.Breakglass.Custodians); i < MaxCustodians; i++ {
				d.Breakglass.Custodians[CustodianName(fmt.Sprint("safe", i))] = key(fmt.Sprint("safe", i))
			}
		}, ""},
		"one custodian, and none needed": {func(d *Document) {
			d.Breakglass.Needed = 0
			d.Breakglass.Custodians = map[CustodianName]statement.Key{"safe": key("safe")}
		}, "at least 2"},
	})
}

func TestPolicyCheckEnforcesLimitsOnPoolsAndRecordings(t *testing.T) {
	web := func(change func(*Pool)) func(*Document) {
		return func(d *Document) { changeAt(d.Pools, "web", change) }
	}
	recipients := func(count int) func(*Document) {
		return func(d *Document) {
			d.Recordings.Recipients = nil
			for _, last := range "023456789acdefghj"[:count] {
				d.Recordings.Recipients = append(d.Recordings.Recipients, recipient[:len(recipient)-1]+Recipient(last))
			}
		}
	}
	checkProblems(t, map[string]problemCase{
		"a pool in capitals": {func(d *Document) { d.Pools = map[statement.PoolName]Pool{"Web": d.Pools["web"]} },
			"lower-case"},
		"a pool in format 2": {func(d *Document) { *d = example(); d.Pools = withEverySection().Pools }, "format 5"},
		"every name":         {web(func(p *Pool) { p.Names = "*" }), "not a host name"},
		"an empty label":     {web(func(p *Pool) { p.Labels = map[string]string{"tier": ""} }), "labels"},
		"the largest pool": {web(func(p *Pool) {
			p.Most = MaxPoolHosts
			p.Silence = MaxWindow
		}), ""},
		"a larger one": {web(func(p *Pool) {
			p.Most = MaxPoolHosts + 1
			p.Silence = MaxWindow + 1
		}), "most\nsilence"},
		"keys and an instance": {web(func(p *Pool) { p.Instance = "sub" }), "together with by"},
		"a key that is none":   {web(func(p *Pool) { p.Keys[0] = "none" }), "keys.none"},
		"the most recipients":  {recipients(MaxRecipients), ""},
		"one recipient more":   {recipients(MaxRecipients + 1), "1 to 16"},
		"kept too long":        {func(d *Document) { d.Recordings.Keep = MaxKeep + 1 }, "3660d"},
	})
}

func TestPolicyCheckEnforcesLimitsOnIdentityProviders(t *testing.T) {
	corp := func(change func(*Issuer)) func(*Document) {
		return func(d *Document) { changeAt(d.Issuers, "corp", change) }
	}
	url := func(address string) func(*Document) { return corp(func(i *Issuer) { i.URL = address }) }
	more := func(names ...string) func(*Document) {
		return func(d *Document) {
			for _, name := range names {
				d.Issuers[statement.IssuerName(name)] = Issuer{URL: "https://" + name, KeysURL: "https://" + name}
			}
		}
	}
	listing := func(keys ...idtoken.Key) func(*Document) {
		return corp(func(i *Issuer) {
			i.KeysURL = ""
			i.Keys = keys
		})
	}
	private, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	many := make([]idtoken.Key, idtoken.MaxKeys+1)
	for i := range many {
		many[i], _ = idtoken.KeyOf(fmt.Sprint(100+i), private.Public())
	}
	caKey := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, _ := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, caKey.Public(), caKey)
	ca := fmt.Sprintf("%-*s", maxCA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	checkProblems(t, map[string]problemCase{
		"16 providers":          {more(strings.Split("abcdefghijklmno", "")...), ""},
		"17 providers":          {more(strings.Split("abcdefghijklmnop", "")...), "the limit is 16"},
		"one in capitals":       {more("CI"), "lower-case"},
		"no URL":                {url("https://%"), "https URL"},
		"a URL without a host":  {url("https:///x"), "https URL"},
		"a URL with a user":     {url("https://corp.example@x.example"), "https URL"},
		"a URL with a fragment": {url("https://corp.example#x"), "https URL"},
		"a long URL":            {url("https://corp.example/" + strings.Repeat("x", 500)), "https URL"},
		"no keys":               {listing(), "jwks_uri"},
		"the most keys":         {listing(many[1:]...), ""},
		"one key more":          {listing(many...), "the limit is 64"},
		"keys out of order":     {listing(many[1], many[0]), "out of order"},
		"a key twice":           {listing(many[0], many[0]), "twice"},
		"a key that is none":    {listing(idtoken.Key{ID: "none"}), `key "none"`},
		"the largest CA":        {corp(func(i *Issuer) { i.CA = ca }), ""},
		"one byte more":         {corp(func(i *Issuer) { i.CA = ca + " " }), "PEM"},
		"MFA by acrs":           {corp(func(i *Issuer) { i.SecondFactor = map[string][]string{"acrs": {"c1"}} }), ""},
		"MFA without values":    {corp(func(i *Issuer) { i.SecondFactor = map[string][]string{"amr": nil} }), "the values"},
		"a claim of two lines":  {corp(func(i *Issuer) { i.Name = "a\nb" }), "control"},
		"no subject claim":      {corp(func(i *Issuer) { i.Subject = "" }), "is empty"},
		"the most claims":       {corp(func(i *Issuer) { i.Claims = numbered(maxClaims) }), ""},
		"one claim more":        {corp(func(i *Issuer) { i.Claims = numbered(maxClaims + 1) }), "the limit is 32"},
		"a CI job in capitals":  {func(d *Document) { d.Machines["CI"] = d.Machines["ci"] }, "user name"},
		"a CI job and a group":  {func(d *Document) { d.Groups["ci"] = d.Operators }, "also the name"},
		"auditors without SSO":  {func(d *Document) { d.AuditorGroups = []Name{"engineers"} }, "not an SSO group"},
	})
}

func TestPolicyCheckEnforcesLimitsOnRoles(t *testing.T) {
	root := func(change func(*Role)) func(*Document) { return changingRole("root", change) }
	grace := func(s statement.Seconds) func(*Document) {
		return root(func(r *Role) { r.Offline = Offline{OfflineGrace, s} })
	}
	labels := func(count int) func(*Document) {
		return root(func(r *Role) { r.Hosts = Selector{Labels: numbered(count)} })
	}
	second := func(name statement.RoleName, change func(*Role)) func(*Document) {
		return func(d *Document) { d.Roles[name] = d.Roles["db-admin"]; changeRole(d, name, change) }
	}
	checkProblems(t, map[string]problemCase{
		"a role in capitals": {second("DBA", func(*Role) {}), "lower-case"},
		"a host in capitals": {root(func(r *Role) { r.Hosts = Selector{Names: []statement.HostName{"DB1"}} }),
			"DNS name"},
		"the most labels":       {labels(statement.MaxLabels), ""},
		"one label more":        {labels(statement.MaxLabels + 1), "the limit is 64"},
		"the shortest grace":    {grace(1), ""},
		"the longest grace":     {grace(MaxWindow), ""},
		"a longer one":          {grace(MaxWindow + 1), "grace must be"},
		"an unknown on_finding": {root(func(r *Role) { r.OnFinding = "ignore" }), "withhold"},
		"the longest fresh":     {root(func(r *Role) { r.Factors.Fresh = MaxWindow }), ""},
		"the longest pattern":   {root(func(r *Role) { r.Ticket = strings.Repeat("x", maxTicket) }), ""},
		"the most repetitions":  {root(func(r *Role) { r.Ticket = "a{1000}b{998}" }), ""},
		"the earliest fallback": {root(func(r *Role) { r.Fallback[0].After = 1 }), ""},
		"MFA that no SSO shows": {root(func(r *Role) { r.Factors.Ask = SignInFactor }), "second_factor"},
		"active on any host":    {root(func(r *Role) { r.Active[0].Hosts = &Selector{Any: true} }), "must be names, or"},
		"a group in capitals":   {root(func(r *Role) { r.Groups = []UnixGroup{"Adm"} }), "group name"},
		"none, and a count":     {changingRole("web-deploy", func(r *Role) { r.Approvals.Count = 1 }), "either none"},
		"none, and approvers": {changingRole("web-deploy", func(r *Role) { r.Approvals.From = []Name{"bob"} }),
			"either none"},
		"sudo as somebody else": {second("dba", func(r *Role) {
			r.Sudo = []SudoRule{{"backup", r.Sudo[0].Commands},
				r.Sudo[1]}
		}), "different sudo rules"},
		"sudo from own accounts": {second("backup", func(r *Role) {
			r.Sudo = r.Sudo[:1]
			r.SudoFrom = ""
		}), ""},
		"active on two sets of hosts": {root(func(r *Role) {
			r.Active = []Eligibility{{Who: "mallory"}, {Who: "mallory", Hosts: onlyDB1}}
		}), ""},
		"the most groups": {root(func(r *Role) {
			for i := range maxUnixGroups {
				r.Groups = append(r.Groups, UnixGroup(fmt.Sprint("g", 100+i)))
			}
			r.Record = RecordOn
		}), ""},
	})
}

func TestPolicyCheckLimitsNumberOfDatedEligibilities(t *testing.T) {
	dated := func(count statement.Time) func(*Document) {
		return changingRole("web-deploy", func(r *Role) {
			for i := range count {
				r.Dated = append(r.Dated, Eligibility{Who: "bob", Until: christmas + i})
			}
		})
	}
	checkProblems(t, map[string]problemCase{
		"the most": {dated(maxEligibilities), ""}, "one more": {dated(maxEligibilities + 1), "use groups"},
	})
}

// In the role operator, alice requests and bob approves.
func TestAMistakeInAQuorumIsReportedOnce(t *testing.T) {
	operator := func(change func(*Role)) func(*Document) { return changingRole("operator", change) }
	needs := func(count int, from ...Name) func(*Document) {
		return operator(func(r *Role) { r.Approvals = Approvals{Count: count, From: from} })
	}
	checkProblems(t, map[string]problemCase{
		"the most approvals":       {needs(maxSlots, "corp:leads"), ""},
		"none of an SSO group":     {needs(0, "corp:leads"), "at least 1"},
		"none of an unknown one":   {needs(0, "other:leads"), "not listed under issuers"},
		"a stranger, and then bob": {needs(2, "adam", "bob"), "unknown user"},
		"a CI job":                 {needs(1, "ci"), "cannot approve"},
		"none and one of the requester": {operator(func(r *Role) {
			r.Approvals = Approvals{From: r.Eligible}
			r.And = []Part{{1, r.Eligible}}
		}), "at least 1"},
		"the requester, with a fallback at once": {operator(func(r *Role) {
			r.Approvals.From = r.Eligible
			r.Fallback = []Fallback{{0, []Name{"bob"}}}
		}), "at least 1s"},
	})
}

func TestAdminRoleRefusesSettingsThatDoNotApplyToIt(t *testing.T) {
	operator := func(change func(*Role)) func(*Document) { return changingRole("operator", change) }
	fromChristmas := []Eligibility{{Who: "erin", From: christmas}}
	checkProblems(t, map[string]problemCase{
		"groups": {operator(func(r *Role) { r.Groups = []UnixGroup{"adm"} }), "groups: does not apply"},
		"permit": {operator(func(r *Role) { r.Permit = []Permission{PortForwarding} }),
			"no effect\ndoes not apply"},
		"record":              {operator(func(r *Role) { r.Record = RecordOn }), "record: does not apply"},
		"offline":             {operator(func(r *Role) { r.Offline.Mode = OfflineStrict }), "offline: does not apply"},
		"expect_changes":      {operator(func(r *Role) { r.ExpectChanges = true }), "expect_changes: does not apply"},
		"on_finding":          {operator(func(r *Role) { r.OnFinding = OnFindingWithhold }), "on_finding: does not apply"},
		"an active operator":  {operator(func(r *Role) { r.Active = []Eligibility{{Who: "erin"}} }), ""},
		"an operator's start": {operator(func(r *Role) { r.Dated = fromChristmas }), "cannot have dates"},
		"an auditor's start": {operator(func(r *Role) {
			r.Admin = statement.Auditor
			r.Dated = fromChristmas
		}), ""},
		"auditors by SSO": {operator(func(r *Role) {
			r.Admin = statement.Auditor
			r.Eligible = []Name{"corp:audit"}
		}),
			""},
	})
}

func TestRoleLimitedToSingleCommandsMustRequireApproval(t *testing.T) {
	commands := func(change func(*Role)) func(*Document) { return changingRole("commands", change) }
	checkProblems(t, map[string]problemCase{
		"no approval":    {commands(func(r *Role) { r.Approvals, r.PlainKey = Approvals{None: true}, true }), "as good as a shell"},
		"an emergency":   {commands(func(r *Role) { r.Emergency, r.PlainKey = true, true }), "as good as a shell"},
		"an active user": {commands(func(r *Role) { r.Active = []Eligibility{{Who: "erin"}} }), "as good as a shell"},
		"sudo":           {commands(func(r *Role) { r.Sudo = []SudoRule{{As: "root", Commands: []Command{All}}} }), "a command gets no"},
		"groups":         {commands(func(r *Role) { r.Groups = []UnixGroup{"adm"} }), "a command gets no"},
		"forwarding":     {commands(func(r *Role) { r.Permit = []Permission{PortForwarding} }), "a command gets no"},
		"labels":         {commands(func(r *Role) { r.ByLabel = true }), "a command gets no"},
		"an admin":       {changingRole("operator", func(r *Role) { r.CommandsOnly = true }), "requires accounts"},
		"recording":      {commands(func(r *Role) { r.Record = RecordRequired }), ""},
	})
}

// The role reports is for the SSO group corp:analysts, whose members have no own accounts.
func TestRoleForSSOUsersRefusesSettingsTheyCannotUse(t *testing.T) {
	reports := func(change func(*Role)) func(*Document) { return changingRole("reports", change) }
	withGroup := reports(func(r *Role) {
		r.Groups = []UnixGroup{"adm"}
		r.Record = RecordNone
	})
	checkProblems(t, map[string]problemCase{
		"a Unix group": {withGroup, "no own account"},
		"a touch":      {reports(func(r *Role) { r.PlainKey = false }), "a security key that is listed"},
		"sudo from the shared account": {reports(func(r *Role) {
			r.Sudo = []SudoRule{{"root", []Command{All}}}
			r.SudoFrom = "reports"
		}), ""},
		"a Unix group, without a groups claim": {func(d *Document) {
			withGroup(d)
			changeAt(d.Issuers, "corp", func(i *Issuer) { i.Groups = "" })
		}, "no groups claim"},
		"a Unix group, for a listed group with the provider's name": {func(d *Document) {
			withGroup(d)
			d.Groups["corp"] = d.Operators
			changeAt(d.People, "dave", func(p *PersonEntry) { p.Subjects["corp"] = "17" })
			changeRole(d, "reports", func(r *Role) { r.Eligible = []Name{"corp"} })
		}, ""},
		"requesters who could count twice, if they approved": {func(d *Document) {
			d.People["ivan"] = person("ivan")
			d.Issuers["other"] = d.Issuers["corp"]
			changeAt(d.Issuers, "other", func(i *Issuer) { i.URL = "https://other.example" })
			changeRole(d, "reports", func(r *Role) {
				r.Eligible = []Name{"corp:a", "ivan", "other:a"}
				r.Trusts = append(r.Trusts, "other")
				r.SignIn = ""
			})
		}, ""},
		"a CI job of an unknown provider": {func(d *Document) {
			changeAt(d.Machines, "ci", func(m *Machine) { m.Issuer = "other" })
			changeRole(d, "root", func(r *Role) { r.Eligible = append(r.Eligible, "ci") })
		}, "not listed under issuers"},
	})
}

func TestPolicyCheckRefusesLongGroupNameAndMixedHostSelector(t *testing.T) {
	group := func(length int) func(*Document) {
		return func(d *Document) { d.Groups[GroupName(strings.Repeat("g", length))] = []statement.Person{"bob"} }
	}
	checkProblems(t, map[string]problemCase{
		"the longest group name": {group(63), ""},
		"a longer group name":    {group(64), "groups.ggg"},
		"any host and labels":    {inRoot(func(r *Role) { r.Hosts.Labels = numbered(1) }), "exactly one of any"},
	})
}

func TestMinimalRolesAreValid(t *testing.T) {
	sudo := []SudoRule{{As: "root", Commands: []Command{"/bin/df", "/bin/id"}}}
	only := func(give func(*Role)) func(*Document) {
		return changingRole("web-deploy", func(r *Role) {
			r.Accounts = nil
			r.OwnAccount = OwnAccountNone
			give(r)
		})
	}
	checkProblems(t, map[string]problemCase{
		"only sudo":        {only(func(r *Role) { r.Sudo = sudo }), ""},
		"only a group":     {only(func(r *Role) { r.Groups = []UnixGroup{"www-data"} }), ""},
		"only own_account": {only(func(r *Role) { r.OwnAccount = OwnAccountOpen }), ""},
		"only preapproved SSO users, who need no security key": {changingRole("reports", func(r *Role) {
			r.Eligible = nil
			r.Active = []Eligibility{{Who: "corp:analysts"}}
			r.PlainKey = false
		}), ""},
	})
}
