package policy

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"

	"pim-ssh/broker/statement"
)

// MaxWindow (seven days) is the longest that a grant may last, and the longest that a request may wait for approval.
const MaxWindow statement.Seconds = 7 * 24 * 3600

// nameGrammar matches valid names. It is compiled on first use, so that it does not slow down the start of every
// command.
var nameGrammar = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-z][a-z0-9-]*$`) // the length is not checked here: {0,n} is slow to compile
})

// reserved accounts belong to the system, not to a user.
var reserved = map[statement.Account]string{
	"root":            "uid 0",
	BreakglassAccount: "the break-glass account",
	"pim-principals":  "sshd's helper account",
}

// Check returns every rule that the document breaks, as Problems, or nil. It guards against lockouts: in a document
// that passes, there are enough stewards to sign the next revision, and enough approvers for every request. It cannot
// count the members of SSO groups, and assumes that there are enough.
func (d *Document) Check() error { return newChecker(d).checkAll() }

// CheckRules is like Check, but skips the Revision, Previous and Expires fields, which Chain.Next fills in.
func (d *Document) CheckRules() error {
	c := newChecker(d)
	c.checkRules()
	return c.err()
}

// checker collects problems; it never changes the document.
type checker struct {
	doc         *Document
	problems    Problems
	keyPurposes map[statement.Key]string // what each key of a broker or a custodian is used for
	minVersion  int                      // the highest version passed to checkVersion so far
	isDecoded   bool                     // decoding has validated every key with statement.ParseKeyOrPasskey
}

// newChecker returns a checker for a copy of the document. It rebuilds the copy's lookup maps, which are stale if the
// caller has modified the document.
func newChecker(d *Document) *checker {
	indexed := *d.As(nil)
	indexed.index()
	return &checker{doc: &indexed, minVersion: OldestVersion}
}

func (c *checker) checkAll() error {
	c.checkHeader()
	c.checkRules()
	return c.err()
}

// err returns the problems found, or nil.
func (c *checker) err() error {
	if len(c.problems) == 0 {
		return nil
	}
	return c.problems
}

func (c *checker) report(path []string, format string, args ...any) {
	c.problems = append(c.problems, Problem{Path: path, Msg: fmt.Sprintf(format, args...)})
}

// checkVersion declares that the setting at path needs the given format version, and reports a problem if the
// document's version is older. No other list says which version added which setting. Document.MinVersion is computed
// from these calls.
func (c *checker) checkVersion(path []string, since int) {
	c.minVersion = max(c.minVersion, since)
	if since > OldestVersion && c.doc.V < since {
		c.report(path, "requires signed policy format %d, but this revision uses format %d", since, c.doc.V)
	}
}

func (c *checker) checkDuration(path []string, d statement.Seconds) {
	if d < 1 || d > MaxWindow {
		c.report(path, "must be between 1s and 7d")
	}
}

func (c *checker) checkHeader() {
	d := c.doc
	if d.V < OldestVersion || d.V > Version {
		c.report(at("v"), "is %d, but this release reads only signed policy formats %d to %d: upgrade pim-ssh", d.V, OldestVersion, Version)
	}
	if d.Kind != statement.KindPolicy {
		c.report(at("kind"), "is %q, not %q", d.Kind, statement.KindPolicy)
	}
	if d.Revision == 0 {
		c.report(at("revision"), "must be at least 1")
	}
	if _, err := statement.ParseTime(d.Expires.String()); err != nil {
		c.report(at("expires"), "is missing or invalid: %v", err)
	}

	if d.Revision <= 1 && d.Previous != "" {
		c.report(at("previous"), "must be empty in the first revision")
	}
	if _, err := statement.ParseHash(d.Previous); d.Revision > 1 && err != nil {
		c.report(at("previous"), "must be the hash of revision %d: %v", d.Revision-1, err)
	}
}

func (c *checker) checkRules() {
	c.checkDeploymentName()
	c.checkPeople()
	c.checkGroups()
	c.checkStewards()
	c.checkAdmins(at("operators"), statement.Operator)
	c.checkAdmins(at("auditors"), statement.Auditor)
	c.checkAdminFactors()
	c.checkBlockers()
	c.checkBrokers()
	c.checkConsole()
	c.checkBreakglass()
	c.checkDelay()
	c.checkAlerts()
	c.checkPins()
	c.checkIssuers()
	c.checkListedKeysOnly()
	c.checkPools()
	c.checkHostLabels()
	c.checkHostAddresses()
	c.checkRecordings()
	c.checkArchive()
	c.checkDailyBudget()
	c.checkPage()
	for _, name := range slices.Sorted(maps.Keys(c.doc.Roles)) {
		c.checkRole(name, c.doc.Roles[name])
	}
}

func (c *checker) checkPeople() {
	if len(c.doc.People) == 0 {
		c.report(at("people"), "is empty: add at least one user")
	}

	accounts := map[statement.Account]statement.Person{}
	owners := map[statement.Key]string{}
	grantOnly := c.doc.accountsOfRoles()
	for _, person := range slices.Sorted(maps.Keys(c.doc.People)) {
		entry := c.doc.People[person]
		path := at("people", string(person))
		if _, err := statement.ParsePerson(string(person)); err != nil {
			c.report(path, "%v", err)
		}
		c.checkDottedName(path, person)
		c.checkKeys(path, entry.Keys, string(person), owners)
		c.checkPasskeys(path, entry.Passkeys, string(person), owners)

		if c.doc.Blocker(person) {
			// A blocker must have no account or SSO subjects at all, which checkBlockers enforces. So skip the checks
			// of those fields.
			continue
		}
		c.checkOwnAccount(path, entry.Account, grantOnly)
		c.checkSubjects(path, person, entry)
		if other, taken := accounts[entry.Account.Folded()]; taken {
			c.report(below(path, "account"), "%s is already the account of %s: two users cannot share an account",
				entry.Account, other)
		}
		accounts[entry.Account.Folded()] = person
	}
}

func (c *checker) checkKeys(path []string, keys []statement.Key, person string, owners map[statement.Key]string) {
	path = below(path, "keys")
	if len(keys) == 0 {
		c.report(path, "%s has no key, so nobody could act as %s: add a public key", person, person)
	}
	c.checkSet(path, keys)
	for _, key := range keys {
		c.checkKey(below(path, string(key)), key, statement.ForUser, olderKeyHint)
		if other, taken := owners[key]; taken && other != person {
			c.report(below(path, string(key)), "is already a key of %s: two users cannot share a key", other)
		}
		owners[key] = person
	}
}

func (c *checker) checkOwnAccount(path []string, account statement.Account,
	grantOnly map[statement.Account]statement.RoleName) {
	path = below(path, "account")
	c.checkAccountName(path, account)
	if why, isReserved := reserved[account.Folded()]; isReserved {
		c.report(path, "%s is %s, so it cannot be a user's own account", account, why)
		return
	}
	if role, isGrantOnly := grantOnly[account.Folded()]; isGrantOnly {
		c.report(path, "%s is granted by role %s, so it cannot be a user's own account", account, role)
	}
}

func (c *checker) checkAccountName(path []string, account statement.Account) {
	if _, err := statement.ParseAccount(string(account)); err != nil {
		c.report(path, "%v", err)
	} else if !account.IsPlain() {
		c.checkVersion(path, 4)
	}
}

// accountsOfRoles maps each account that a role grants on any host to the first such role by name. The keys are in
// lower case.
func (d *Document) accountsOfRoles() map[statement.Account]statement.RoleName {
	grantOnly := map[statement.Account]statement.RoleName{}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(d.Roles))) {
		for _, account := range d.Roles[name].GrantOnlyAccounts() {
			grantOnly[account.Folded()] = name
		}
	}
	return grantOnly
}

func (c *checker) checkGroups() {
	for _, group := range slices.Sorted(maps.Keys(c.doc.Groups)) {
		path := at("groups", string(group))
		if len(group) > 63 || !nameGrammar().MatchString(string(group)) {
			c.report(path, "group %q must be lower-case letters, digits and -, starting with a letter", group)
		}
		if _, clash := c.doc.People[statement.Person(group)]; clash {
			c.report(path, "%s is also the name of a user: rename the group", group)
		}
		if len(c.doc.Groups[group]) == 0 {
			c.report(path, "is empty: add users, or remove the group")
		}
		c.checkKnown(path, c.doc.Groups[group])
	}
}

func (c *checker) checkStewards() {
	people := c.doc.Stewards.People
	threshold := c.doc.Stewards.Threshold
	c.checkRequiredUsers(at("stewards", "people"), people)
	if threshold < 1 {
		c.report(at("stewards", "threshold"), "is %d, but must be at least 1", threshold)
	}
	if threshold > statement.MaxSignatures {
		c.report(at("stewards", "threshold"), "is %d, but a revision can carry at most %d signatures", threshold,
			statement.MaxSignatures)
	}
	if len(people) > 0 && threshold > len(people) {
		c.report(at("stewards", "threshold"), "is %d, but people lists only %d, so the policy could never be changed again", threshold, len(people))
	}
}

// checkRequiredUsers checks a list of users that must not be empty.
func (c *checker) checkRequiredUsers(path []string, people []statement.Person) {
	if len(people) == 0 {
		c.report(path, "names no user: add at least one from people")
	}
	c.checkKnown(path, people)
}

// checkKnown checks that a list of users is sorted, has no duplicates, and names only users in the document.
func (c *checker) checkKnown(path []string, people []statement.Person) {
	c.checkSet(path, people)
	for _, person := range people {
		if _, known := c.doc.People[person]; !known {
			c.report(below(path, string(person)), "%q is not listed under people", person)
		}
	}
}

func at(path ...string) []string { return path }

func below(path []string, more ...string) []string { return slices.Concat(path, more) }

// checkSet reports members of a list that are out of order or repeated.
func (c *checker) checkSet[T cmp.Ordered](path []string, list []T) {
	for i := 1; i < len(list); i++ {
		if list[i] == list[i-1] {
			c.report(below(path, fmt.Sprint(list[i])), "is listed twice")
		} else if list[i] < list[i-1] {
			c.report(below(path, fmt.Sprint(list[i])), "is out of order: lists must be sorted")
		}
	}
}

// checkNames checks that a list of groups and users is sorted and has no duplicates. It reports whether the callback
// accepts every name.
func (c *checker) checkNames(path []string, names []Name, check func([]string, Name) bool) bool {
	c.checkSet(path, names)
	allValid := true
	for _, name := range names {
		isValid := check(below(path, string(name)), name)
		allValid = allValid && isValid
	}
	return allValid
}

// checkName checks that the document has a group or a user of this name.
func (c *checker) checkName(path []string, name Name) bool {
	_, isGroup := c.doc.Groups[GroupName(name)]
	_, isPerson := c.doc.People[statement.Person(name)]
	if isGroup || isPerson {
		return true
	}
	c.report(path, "unknown user or group %q", name)
	return false
}
