package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

func (c *changes) role(name statement.RoleName) {
	before, known := c.old.Roles[name]
	after, stays := c.new.Roles[name]
	if !stays {
		c.add("role %s is gone", name)
		c.eligibility(name)
		return
	}
	if !known {
		c.add("role %s is new", name)
	}
	c.eligibility(name)
	c.hostsAndAccounts(name, before, after)
	c.sudo(name, before.Sudo, after.Sudo)
	if before.SudoFrom != after.SudoFrom {
		c.add("%s now runs sudo from %s", name, after.SudoCaller())
	}
	c.unixGroups(name, before, after)
	c.changed(name, "needs", quorum(before), quorum(after))
	if known {
		c.changed(name, "may be asked for by", eligible(before), eligible(after))
	}
	c.changed(name, "lasts at most", duration(before.Longest), duration(after.Longest))
	c.changed(name, "lasts, unless asked otherwise,", duration(before.Default), duration(after.Default))
	c.changed(name, "waits unanswered at most", duration(before.Pending), duration(after.Pending))
	c.changed(name, "on a host cut off from brokers starts", offline(before.Offline), offline(after.Offline))
	c.changed(name, "permits", list(before.Permit), list(after.Permit))
	c.conditions(name, before, after)
}

// changed reports a field of a role that has another value now.
func (c *changes) changed(role statement.RoleName, what, before, after string) {
	if before != after {
		c.add("%s %s %s%s", role, what, after, was(before))
	}
}

// hostsAndAccounts reports changes of where and as whom the role logs in.
func (c *changes) hostsAndAccounts(role statement.RoleName, before, after Role) {
	c.changed(role, "reaches", describeHosts(before.Hosts), describeHosts(after.Hosts))
	removed, added := removedAndAdded(before.Accounts, after.Accounts)
	for _, account := range added {
		c.add("%s now logs in as %s", role, account)
	}
	for _, account := range removed {
		c.add("%s no longer logs in as %s", role, account)
	}
}

func (c *changes) sudo(role statement.RoleName, before, after []SudoRule) {
	old, new := commands(before), commands(after)
	for _, account := range keysOfBoth(old, new) {
		removed, added := removedAndAdded(old[account], new[account])
		for _, command := range added {
			c.add("%s now runs as %s: %s", role, account, command)
		}
		for _, command := range removed {
			c.add("%s no longer runs as %s: %s", role, account, command)
		}
	}
}

func commands(rules []SudoRule) map[statement.Account][]Command {
	by := map[statement.Account][]Command{}
	for _, rule := range rules {
		by[rule.As] = append(by[rule.As], rule.Commands...)
	}
	return by
}

func describeHosts(s Selector) string {
	var parts []string
	if s.Any {
		parts = append(parts, "any host")
	}
	if len(s.Names) > 0 {
		parts = append(parts, "the hosts "+list(s.Names))
	}
	for _, label := range slices.Sorted(maps.Keys(s.Labels)) {
		parts = append(parts, "hosts with "+label+"="+s.Labels[label])
	}
	return strings.Join(parts, " and ")
}

func offline(o Offline) string {
	switch {
	case o.Mode == OfflineStrict && o.Grace == 0:
		return "nothing"
	case o.Mode == OfflineGrace:
		return "for " + duration(o.Grace) + " more"
	case o.Mode == OfflineWindow && o.Grace == 0:
		return "to the window's end"
	case o.Mode == "" && o.Grace == 0:
		return ""
	}
	return fmt.Sprintf("%s %s", o.Mode, duration(o.Grace))
}

// duration writes seconds in the largest unit that divides them: 4h, 15m, 90s.
func duration(d statement.Seconds) string {
	for _, unit := range []struct {
		seconds statement.Seconds
		letter  string
	}{{statement.Day, "d"}, {3600, "h"}, {60, "m"}} {
		if d != 0 && d%unit.seconds == 0 {
			return fmt.Sprintf("%d%s", d/unit.seconds, unit.letter)
		}
	}
	if d == 0 {
		return ""
	}
	return fmt.Sprintf("%ds", d)
}
