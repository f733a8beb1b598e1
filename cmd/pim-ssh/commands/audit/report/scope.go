package report

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// scope limits a report to some hosts. A nil scope includes everything. Whatever affects the whole deployment, such as
// an admin role, a block or a policy revision, is in every scope.
type scope struct {
	wanted policy.Selector // the values of --host or --label
	fleet  *summary.Follower
	hosts  map[statement.HostName][]map[string]string // each host in the scope, with the labels that it had in the period
	grants map[string]bool                            // for each grant or session of the period, whether it is in the scope
	roles  map[string]bool                            // caches hasRole by the role's hosts
}

// String describes the hosts as the user chose them.
func (s *scope) String() string {
	if len(s.wanted.Labels) > 0 {
		return "hosts with " + cli.Labels(s.wanted.Labels)
	}
	return s.wanted.Describe()
}

// findHosts finds the hosts that matched the flags at any time from first to last. It refuses flags that match nothing,
// because a typo would otherwise look like proof that nothing happened.
func (s *scope) findHosts(fleet *summary.Follower, first, last statement.Time) error {
	s.fleet = fleet
	s.hosts = map[statement.HostName][]map[string]string{}
	s.grants = map[string]bool{}
	s.roles = map[string]bool{}
	for name := range fleet.Machines {
		if sets := fleet.LabelsDuring(name, first, last); selects(s.wanted, name, sets) {
			s.hosts[name] = sets
		}
	}

	for _, name := range s.wanted.Names {
		if !s.hasHost(name) {
			return cli.Missing("pim-ssh host list", "no host named %s was enrolled in this period", name)
		}
	}
	if len(s.hosts) == 0 {
		return cli.Missing("pim-ssh host list", "no host that was enrolled in this period matches: %s", s)
	}
	return nil
}

func selects(s policy.Selector, host statement.HostName, labelSets []map[string]string) bool {
	return slices.ContainsFunc(labelSets, func(labels map[string]string) bool { return s.Selects(host, labels) })
}

func (s *scope) hasHost(name statement.HostName) bool { return s == nil || s.hosts[name] != nil }

func (s *scope) hasAny(matches func(statement.HostName) bool) bool {
	for name := range s.hosts {
		if matches(name) {
			return true
		}
	}
	return false
}

func (s *scope) hasRole(role policy.Role) bool {
	if s == nil || role.Admin != "" {
		return true
	}
	key := fmt.Sprint(role.Hosts)
	if _, isKnown := s.roles[key]; !isKnown {
		s.roles[key] = s.hasAny(func(name statement.HostName) bool { return selects(role.Hosts, name, s.hosts[name]) })
	}
	return s.roles[key]
}

// hasAccess reports whether a grant or session covered a host in the scope. It uses a grant's whole window, because a
// host that has not heard of an early end still accepts the grant.
func (s *scope) hasAccess(a *summary.Access) bool {
	switch {
	case s == nil || len(a.Scope()) == 0:
		return true
	case len(a.Hosts) > 0:
		return slices.ContainsFunc(a.Hosts, s.hasHost)
	}
	return s.hasAny(s.fleet.Selector(a, a.From, a.Until-1))
}

// keep is hasAccess, but remembers the result for hasAlert and narrow.
func (s *scope) keep(a *summary.Access) bool {
	if s == nil {
		return true
	}
	s.grants[a.ID] = s.hasAccess(a)
	return s.grants[a.ID]
}

// has reports whether something about a host, a grant, both or neither is in the scope.
func (s *scope) has(host statement.HostName, grant broker.GrantID) bool {
	isInside, isListed := s.grants[string(grant)]
	if host == "" {
		return isInside || !isListed
	}
	return isInside || s.hasHost(host)
}

func (s *scope) hasAlert(a alert.Alert) bool {
	// An alert names only its first few hosts, so keep every alert that has several.
	return s == nil || s.has(a.Host, a.Request.Stem().Grant()) || strings.Contains(a.Text, "; also on ")
}

func (s *scope) hasRow(ev event.Event, row summary.Event) bool {
	if s == nil {
		return true
	}
	if e, is := ev.(*event.GrantOpened); is {
		return s.hasAccess(row.AccessDuring(e.Grant.From, e.Grant.Until))
	}
	return s.hasAccess(row.AccessDuring(row.At, row.At+1))
}

// narrow drops the reasons of a verdict that concern only hosts and grants outside the scope. A failure is never
// dropped, because it casts doubt on the whole audit log.
func (s *scope) narrow(v verdict.Verdict) verdict.Verdict {
	if s == nil || v.State != verdict.Incomplete {
		return v
	}
	return verdict.Of(slices.DeleteFunc(v.Reasons, func(r verdict.Reason) bool { return !s.has(r.Host, r.Grant) })...)
}
