package policyfile

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Scenarios is the content of a scenario file.
type Scenarios struct {
	Hosts map[statement.HostName]map[string]string // the labels of every host that a scenario names
	List  []Scenario                               // at least one
	Notes Errors                                   // see File.Notes
}

// Scenario is one request, its approvals and the expected outcome.
type Scenario struct {
	Name   string
	Line   int
	Person statement.Person
	Role   statement.RoleName
	Hosts  []statement.HostName // sorted; at least one
	// If Labels is set, the request selects hosts by these labels. The Hosts field then lists where the grant is
	// expected to work.
	Labels    map[string]string
	For       statement.Seconds // zero means the role's default duration
	At        statement.Time    // when the request is made
	Starts    statement.Time    // when the window begins; zero means immediately
	Reason    string            // if empty, a long enough reason is generated
	Ticket    string
	CommandAs statement.Account // if set, the request is for one command in this account
	Key       KeyKind
	SignIn    SignIn
	From      netip.Addr // the requester's IP address; if zero, the role's "networks" limit is not checked
	Approvals []Approval // sorted by After

	Then    Ending
	Until   statement.Time // the expected end of the grant; not checked if zero
	Because string         // text that the explanation must contain; optional
}

// Approval is one user's approval in a scenario.
type Approval struct {
	Person statement.Person
	After  statement.Seconds // time since the request
	Why    string
	Key    KeyKind
	SignIn SignIn
	From   netip.Addr
	Hosts  []statement.HostName // empty means all requested hosts
	For    statement.Seconds    // zero means the requested duration
}

// KeyKind is the kind of key that somebody signs with.
type KeyKind string

// The kinds of key. AnyKey means that the scenario does not say, so the user's ordinary SSH key is used if they have
// one.
const (
	AnyKey      KeyKind = ""
	PlainKey    KeyKind = "plain"
	TouchKey    KeyKind = "security-key" // a hardware key that the user touches and unlocks, for example with a PIN
	UnlistedKey KeyKind = "unlisted"     // not in the policy, and vouched for only by an SSO token
)

// Ending is the outcome of a request.
type Ending string

// The closed set of outcomes.
const (
	Granted Ending = "granted" // the grant works on all of its hosts
	Pending Ending = "pending" // more approvals are needed
	Refused Ending = "refused"
)

const maxScenarios = 1000

// ParseScenarios reads a scenario file as strictly as Parse reads a policy, and checks its names against the policy.
// The time of a request defaults to now. Errors have the type Errors and begin with the file's name.
func ParseScenarios(name string, text []byte, doc *policy.Document, now statement.Time) (Scenarios, error) {
	r := newReader(name)
	root := r.Parse(text)
	var read Scenarios
	if r.Problems() == 0 {
		s := &scenarios{reader: r, doc: doc, at: now}
		read = s.file(root)
	}
	if err := r.Err(); err != nil {
		return Scenarios{}, err
	}
	read.Notes = r.notes
	return read, nil
}

// scenarios reads one scenario file. It remembers the file's top-level hosts and default time, which the scenarios
// refer to.
type scenarios struct {
	*reader
	doc   *policy.Document
	at    statement.Time
	hosts map[statement.HostName]map[string]string
	names []string
}

func (s *scenarios) file(root *node) Scenarios {
	var list *node
	s.object(root, "a scenario file", nil,
		scalarField("at", false, &s.at, s.instant),
		s.mapField("hosts", true, &s.hosts, statement.ParseHostName, s.hostLabels),
		field{"scenarios", true, func(n *node) { list = n }},
	)
	if list == nil {
		return Scenarios{}
	}

	read := Scenarios{Hosts: s.hosts, List: s.items(list, "scenarios",
		"{name: …, person: …, asks: …, hosts: […], then: …}", s.scenario)}
	if len(read.List) > maxScenarios {
		s.Report(list, "the file has %d scenarios, but the limit is %d", len(read.List), maxScenarios)
	}
	return read
}

func (s *scenarios) hostLabels(e yamlfile.Pair) map[string]string {
	labels := s.labels(e.Value)
	if err := statement.CheckLabels(labels); err != nil {
		s.Report(e.Value, "%v", err)
	}
	return labels
}

func (s *scenarios) scenario(n *node) Scenario {
	one := Scenario{At: s.at, Line: n.Line}
	needsHosts := s.doc.Roles[statement.RoleName(textOf(nodeAt(n, "asks")))].Admin == ""
	s.object(n, "a scenario", nil,
		fieldOf("name", true, &one.Name, s.uniqueName),
		scalarField("person", true, &one.Person, s.person),
		fieldOf("asks", true, &one.Role, s.role),
		fieldOf("hosts", needsHosts, &one.Hosts, s.hostList),
		fieldOf("labels", false, &one.Labels, s.labels),
		scalarField("for", false, &one.For, s.duration),
		scalarField("at", false, &one.At, s.instant),
		scalarField("starts", false, &one.Starts, s.instant),
		s.textField("reason", false, &one.Reason),
		s.textField("ticket", false, &one.Ticket),
		s.parsedField("command_as", false, &one.CommandAs, statement.ParseAccount),
		fieldOf("key", false, &one.Key, s.key),
		fieldOf("sign_in", false, &one.SignIn, s.signIn),
		s.parsedField("from", false, &one.From, parseAddress),
		field{"approved_by", false, func(n *node) {
			one.Approvals = s.items(n, "approved_by", "users and {who: bob, after: 10m}", s.approval)
		}},
		fieldOf("then", true, &one.Then, s.ending),
		scalarField("until", false, &one.Until, s.end),
		s.textField("because", false, &one.Because),
	)

	slices.SortStableFunc(one.Approvals, func(a, b Approval) int { return int(a.After - b.After) })
	if one.Until != 0 && one.Then != Granted {
		s.Report(n, "until only applies to then: granted, not %s", one.Then)
	}
	if one.Starts != 0 && one.Starts < one.At {
		s.Report(n, "starts is before the request, which is at %s", one.At)
	}
	one.SignIn = s.checkSigner(n, one.Person, one.Key, one.SignIn)
	return one
}

func (s *scenarios) approval(n *node) Approval {
	var one Approval
	if !n.Is(yamlfile.Mapping) {
		one.Person = s.person(n, "each of approved_by")
		one.SignIn = s.checkSigner(n, one.Person, one.Key, one.SignIn)
		return one
	}

	s.object(n, "an approval", nil,
		scalarField("who", true, &one.Person, s.person),
		scalarField("after", false, &one.After, s.duration),
		s.textField("why", false, &one.Why),
		fieldOf("key", false, &one.Key, s.key),
		fieldOf("sign_in", false, &one.SignIn, s.signIn),
		s.parsedField("from", false, &one.From, parseAddress),
		fieldOf("hosts", false, &one.Hosts, s.hostList),
		scalarField("for", false, &one.For, s.duration),
	)
	one.SignIn = s.checkSigner(n, one.Person, one.Key, one.SignIn)
	return one
}

func parseAddress(written string) (netip.Addr, error) {
	address, err := netip.ParseAddr(written)
	if err != nil {
		return address, fmt.Errorf("%.50q is not an address such as 192.0.2.7", written)
	}
	return address, nil
}

// uniqueName reads a scenario's name, and refuses an empty or duplicate name.
func (s *scenarios) uniqueName(n *node) string {
	name, is := s.text(n, "name")
	switch {
	case !is:
	case strings.TrimSpace(name) == "":
		s.Report(n, "name is empty")
	case slices.Contains(s.names, name):
		s.Report(n, "another scenario is already named %q", yamlfile.Shorten(name))
	}
	s.names = append(s.names, name)
	return name
}

func (s *scenarios) person(n *node, what string) statement.Person {
	var person statement.Person
	s.parseInto(n, what, &person, statement.ParseAnyPerson)
	if _, err := (SignIn{}).Of(s.doc, person); err != nil && person != "" {
		s.Report(n, "%v", err)
		return ""
	}
	return person
}

func (s *scenarios) role(n *node) statement.RoleName {
	var role statement.RoleName
	s.parseInto(n, "asks", &role, statement.ParseRoleName)
	if _, known := s.doc.Roles[role]; !known && role != "" {
		s.Report(n, "the policy has no role %q%s", role, suggestKey(string(role), s.doc.Roles))
	}
	return role
}

// hostList reads a list of host names. Each host must be declared, with its labels, at the top of the scenario file.
func (s *scenarios) hostList(n *node) []statement.HostName {
	hosts := s.textList(n, "hosts", statement.ParseHostName)
	for _, host := range hosts {
		if _, known := s.hosts[host]; !known {
			s.Report(n, "host %q is not listed under hosts at the top of the file%s", host, suggestKey(string(host), s.hosts))
		}
	}
	if n.Is(yamlfile.List) && len(hosts) == 0 {
		s.Report(n, "hosts is empty: add at least one host")
	}
	return hosts
}

func suggestKey[K ~string, V any](word string, among map[K]V) string {
	return didYouMean(word, text.Strings(slices.Collect(maps.Keys(among))))
}

func (s *scenarios) key(n *node) KeyKind {
	return s.oneOf(n, "key", PlainKey, TouchKey, UnlistedKey)
}

func (s *scenarios) ending(n *node) Ending {
	return s.oneOf(n, "then", Granted, Pending, Refused)
}

// checkKey reports an error if the policy lists no key of this kind for the user.
func (s *scenarios) checkKey(n *node, person statement.Person, word KeyKind) {
	entry := s.doc.People[person]
	kind := func(key statement.Key) bool { return key.SecurityKey() == (word == TouchKey) }
	if word != AnyKey && !slices.ContainsFunc(entry.Keys, kind) {
		s.Report(n, "the policy lists no %s key for %s", strings.TrimSuffix(string(word), "-key"), person)
	}
}
