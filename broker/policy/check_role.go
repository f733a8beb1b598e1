package policy

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
)

func (c *checker) checkBrokers() {
	if len(c.doc.Brokers) == 0 {
		c.report(at("brokers"), "names no broker: nobody could ask for anything")
	}
	c.machineKeys = map[statement.Key]string{}
	addresses := map[string]statement.BrokerName{}
	for _, name := range slices.Sorted(maps.Keys(c.doc.Brokers)) {
		broker, path := c.doc.Brokers[name], at("brokers", string(name))
		if _, err := statement.ParseBrokerName(string(name)); err != nil {
			c.report(path, "%v", err)
		}
		if !dialable(broker.Address) {
			c.report(below(path, "address"), "%q is not host:port, such as b1.example.org:7443", broker.Address)
		}
		if other, taken := addresses[broker.Address]; taken {
			c.report(below(path, "address"), "is already the address of broker %s", other)
		}
		addresses[broker.Address] = name
		c.checkMachineKey(below(path, "identity"), broker.Identity)
		c.checkMachineKey(below(path, "ca"), broker.CA)
		c.checkMachineKey(below(path, "log"), broker.Log)
	}
}

// dialable reports whether the address is a host name or an IP address with a port.
func dialable(address string) bool {
	at := strings.LastIndexByte(address, ':')
	if at < 0 {
		return false
	}
	host, port := address[:at], address[at+1:]
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 ||
		strconv.FormatUint(number, 10) != port {
		return false
	}
	if inner, bracketed := strings.CutPrefix(host, "["); bracketed {
		ip, err := netip.ParseAddr(strings.TrimSuffix(inner, "]"))
		return err == nil && ip.Is6() && ip.Zone() == "" && host == "["+ip.String()+"]"
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Is4()
	}
	_, err := statement.ParseHostName(host)
	return err == nil
}

// checkMachineKey checks that a broker's key has one purpose: it is no other broker's, no CA's and no person's key.
func (c *checker) checkMachineKey(path []string, key statement.Key) {
	if _, err := statement.ParseKey(string(key)); err != nil {
		c.report(path, "%v", err)
		return
	}
	if path[2] == "identity" && key.Type() != ssh.KeyAlgoED25519 {
		c.report(path, "must be an ssh-ed25519 key, as TLS uses it")
	}
	if path[2] == "log" && key.Type() != ssh.KeyAlgoED25519 {
		c.report(path, "must be an ssh-ed25519 key, as signed notes use it")
	}
	if key.SecurityKey() {
		c.report(path, "is a security key, which no machine can touch")
	}
	if owner, held := c.doc.KeyOwner(key); held {
		c.report(path, "is a key of %s: people and brokers never share one", owner)
	}
	if other, taken := c.machineKeys[key]; taken {
		c.report(path, "is already the %s: every key has one purpose", other)
	}
	c.machineKeys[key] = path[2] + " of broker " + path[1]
}

func (c *checker) checkRole(name statement.RoleName, role Role) {
	path := at("roles", string(name))
	if _, err := statement.ParseRoleName(string(name)); err != nil {
		c.report(path, "%v", err)
	}
	c.checkSelector(below(path, "hosts"), role.Hosts)
	if len(role.Accounts) == 0 && len(role.Sudo) == 0 && len(role.Groups) == 0 {
		c.report(path, "gives nothing: it needs accounts, sudo or groups")
	}
	c.checkGivenAccounts(below(path, "accounts"), role.Accounts)
	c.checkSudo(below(path, "sudo"), role.Sudo)
	c.checkSudoFrom(below(path, "sudo_from"), name, role)
	c.checkNames(below(path, "eligible"), role.Eligible)
	if len(role.Eligible)+len(role.Dated)+len(role.Active) == 0 {
		c.report(below(path, "eligible"), "names nobody who may ask")
	}
	c.checkQuorum(path, name, role)
	c.checkConditions(path, name, role)
	c.checkUnixGroups(path, role)
	c.checkOnFinding(path, role.OnFinding)
	c.checkOnAlert(path, role)
	c.checkEligibilityReview(path, name, role.Review)
	c.checkDurations(path, role)
	c.checkOffline(below(path, "offline"), role.Offline)
	c.checkPermit(below(path, "permit"), role)
}

func (c *checker) checkSelector(path []string, s Selector) {
	switch {
	case s.Any && len(s.Names)+len(s.Labels) > 0, len(s.Names) > 0 && len(s.Labels) > 0:
		c.report(path, "is exactly one of any, names and labels")
	case !s.Any && len(s.Names)+len(s.Labels) == 0:
		c.report(path, "selects no host: write any, names or labels")
	}
	checkSet(c, below(path, "names"), s.Names)
	for _, host := range s.Names {
		if _, err := statement.ParseHostName(string(host)); err != nil {
			c.report(below(path, "names", string(host)), "%v", err)
		}
	}
	if len(s.Labels) > statement.MaxLabels {
		c.report(below(path, "labels"), "are %d: at most %d", len(s.Labels), statement.MaxLabels)
	}
	for _, label := range slices.Sorted(maps.Keys(s.Labels)) {
		if err := statement.CheckLabels(map[string]string{label: s.Labels[label]}); err != nil {
			c.report(below(path, "labels", label), "%v", err)
		}
	}
}

// checkGivenAccounts checks the accounts that a role gives.
func (c *checker) checkGivenAccounts(path []string, accounts []statement.Account) {
	checkSet(c, path, accounts)
	for _, account := range accounts {
		c.checkAccountName(below(path, string(account)), account)
		if why, is := reserved[account.Folded()]; is && account != "root" {
			c.report(below(path, string(account)), "%s is %s, and no role gives it", account, why)
		}
	}
}

func (c *checker) checkSudo(path []string, rules []SudoRule) {
	runAs := make([]statement.Account, len(rules))
	for i, rule := range rules {
		runAs[i] = rule.As
		commands := below(path, string(rule.As), "commands")
		if len(rule.Commands) == 0 {
			c.report(commands, "names no command: write ALL or exact commands")
		}
		if slices.Contains(rule.Commands, All) && len(rule.Commands) > 1 {
			c.report(commands, "ALL covers the other commands: remove them")
		}
		checkSet(c, commands, rule.Commands)
		for _, command := range rule.Commands {
			if _, err := ParseCommand(string(command)); err != nil {
				c.report(below(commands, string(command)), "%v", err)
			}
		}
	}
	c.checkGivenAccounts(path, runAs)
}

// checkNames checks that a list of groups and people is a set of known names.
func (c *checker) checkNames(path []string, names []Name) bool {
	checkSet(c, path, names)
	all := true
	for _, name := range names {
		all = c.checkName(below(path, string(name)), name) && all
	}
	return all
}

// checkName checks that the document has a group or a person of this name.
func (c *checker) checkName(path []string, name Name) bool {
	_, isGroup := c.doc.Groups[GroupName(name)]
	_, isPerson := c.doc.People[statement.Person(name)]
	if isGroup || isPerson {
		return true
	}
	c.report(path, "%q is neither a group nor a person", name)
	return false
}

func (c *checker) checkOnFinding(path []string, written OnFinding) {
	if c.doc.V < 4 && written != OnFindingContinue {
		c.report(path, "needs a document of version 4, not %d", c.doc.V)
	}
	if written != OnFindingContinue && written != OnFindingWithhold {
		c.report(below(path, "on_finding"), "must be withhold, or left out")
	}
}

func (c *checker) checkDurations(path []string, role Role) {
	if role.Longest < 1 || role.Longest > MaxWindow {
		c.report(below(path, "longest"), "must be between 1s and 7d")
	}
	if role.Default < 1 || role.Default > role.Longest {
		c.report(below(path, "default"), "must be between 1s and longest")
	}
	if role.Pending < 1 || role.Pending > MaxWindow {
		c.report(below(path, "pending"), "must be between 1s and 7d")
	}
}

func (c *checker) checkOffline(path []string, offline Offline) {
	switch offline.Mode {
	case OfflineStrict, OfflineWindow:
		if offline.Grace != 0 {
			c.report(path, "only grace has a duration")
		}
	case OfflineGrace:
		if offline.Grace < 1 || offline.Grace > MaxWindow {
			c.report(path, "grace must be between 1s and 7d")
		}
	default:
		c.report(path, "must be strict, {grace: DURATION} or window")
	}
}
