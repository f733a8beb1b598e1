package hoststore

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/statement"
)

// For each saved host, the store also holds index entries for fast lookups. These are the prefixes of their keys.
const (
	aliasKey   = "alias:"   // followed by ALIAS,NAME; an alias is a name, an address, or a non-pool host's SSH key
	summaryKey = "summary:" // followed by the host's name; the value has the fields of Summary, separated by tabs
)

// Summary holds the facts about a saved host that are available without decoding its signed messages.
type Summary struct {
	Names   []string // the host's name, then the addresses that ssh may look it up by
	Pool    statement.PoolName
	Labels  map[string]string // the labels in the host's token
	Removed bool
}

// Name returns the host's name.
func (h Summary) Name() statement.HostName { return statement.HostName(h.Names[0]) }

// LabelsUnder returns the labels that the host has under a policy revision.
func (h Summary) LabelsUnder(doc *policy.Document) map[string]string {
	return doc.LabelsOf(h.Name(), h.Pool, h.Labels)
}

// Host is a saved host.
type Host struct {
	Summary
	Keys       []statement.Key // the SSH host keys
	Enrolment  statement.Proof
	Report     *statement.Proof // the host's newest report of its keys
	Removal    *statement.Proof
	IsImported bool // an earlier release verified the host, perhaps with weaker checks
}

func (h *Host) derivedLines() lines {
	if h == nil {
		return nil
	}

	labels := text.Labels(h.Labels)
	name := h.Names[0]
	fields := []string{strings.Join(h.Names, ","), string(h.Pool), strings.Join(labels, ","), strconv.FormatBool(h.Removed)}
	derived := lines{summaryKey + name: strings.Join(fields, "\t")}

	for _, address := range h.Names {
		derived[aliasKey+hostaddr.Normalize(address)+","+name] = name
	}
	if h.Pool == "" {
		for _, key := range h.Keys {
			derived[aliasKey+string(key)+","+name] = name
		}
	}
	return derived
}

// ReplaceHost saves a host and updates the index. A nil host deletes the entry.
func (s *Store) ReplaceHost(name statement.HostName, host *Host) {
	for key := range Hosts.Get(s, name).derivedLines() {
		s.pending[key] = ""
	}
	if host == nil {
		Hosts.Delete(s, name)
		return
	}
	Hosts.Put(s, name, host)
	maps.Copy(s.pending, host.derivedLines())
}

// Find returns the hosts that match any of the names or addresses, with or without a port, and the non-pool hosts that
// have any of the SSH host keys.
func (s *Store) Find(asked []string, keys ...statement.Key) map[statement.HostName]*Host {
	aliases := map[string]bool{}
	for _, name := range asked {
		whole, bare := hostaddr.Spellings(name)
		aliases[whole] = true
		aliases[bare] = true
	}
	for _, key := range keys {
		aliases[string(key)] = true
	}

	found := map[statement.HostName]*Host{}
	for alias := range aliases {
		for _, name := range s.list(aliasKey + alias + ",") {
			if host := Hosts.Get(s, statement.HostName(name)); host != nil {
				found[host.Name()] = host
			}
		}
	}
	return found
}

// Summaries returns the hosts whose names start with a prefix, in any order.
func (s *Store) Summaries(prefix string) (all []Summary) {
	labels := map[string]map[string]string{} // parsed label sets, shared because many hosts have the same labels
	for _, value := range s.list(summaryKey + prefix) {
		names, value, _ := strings.Cut(value, "\t")
		pool, value, _ := strings.Cut(value, "\t")
		text, removed, _ := strings.Cut(value, "\t")
		if labels[text] == nil && text != "" {
			labels[text] = map[string]string{}
			for label := range strings.SplitSeq(text, ",") {
				key, value, _ := strings.Cut(label, "=")
				labels[text][key] = value
			}
		}
		all = append(all, Summary{strings.Split(names, ","), statement.PoolName(pool), labels[text], removed == "true"})
	}
	return all
}

// Enrolled reads the store in dir, and returns the enrolled hosts whose names start with prefix, sorted by name. It
// returns no hosts if the store is unreadable. The result is meant only for suggesting host names and for naming files.
func Enrolled(dir, prefix string) []Summary {
	s := Open(dir, nil)
	defer s.Close()
	all := slices.DeleteFunc(s.Summaries(prefix), func(h Summary) bool { return h.Removed })
	slices.SortFunc(all, func(a, b Summary) int { return strings.Compare(a.Names[0], b.Names[0]) })
	return all
}
