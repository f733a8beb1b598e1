// Package hoststore keeps the hosts that a client has verified, so that reading or changing one costs the same in a
// fleet of any size. It verifies nothing itself.
//
// Read hosts.go first, which has the lines of the file. files.go opens and replaces it, and sorted.go searches it.
package hoststore

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// A line "NAME,ADDRESS,… PROOF" is a signed statement about a host. The other lines are the index, which releases before
// 0.4.0 skip.
const (
	addressKey = "~address:" // ADDRESS,NAME
	summaryKey = "~host:"    // NAME, and as the value the fields of its Summary, with tabs between them
	sshKey     = "~key:"     // HASH,NAME for each SSH host key of a host outside pools
	poolKey    = "~pool:"    // PATTERN
)

// Summary is what can be known about a saved host without reading its proofs.
type Summary struct {
	Names   []string // by which ssh may look for it: its name, then addresses
	Pool    statement.PoolName
	Labels  map[string]string // in its token
	Removed bool
}

// Name returns the host's name.
func (h Summary) Name() statement.HostName { return statement.HostName(h.Names[0]) }

// LabelsUnder returns the labels that the host has under a policy revision.
func (h Summary) LabelsUnder(doc *policy.Document) map[string]string {
	return doc.LabelsOf(h.Name(), h.Pool, h.Labels)
}

// Host is a host to save.
type Host struct {
	Summary
	Keys   []statement.Key   // of its sshd
	Proofs []statement.Proof // its enrolment, then its newest report of its keys, then its removal
}

func (l lines) addSummary(h Summary) {
	var labels []string
	for _, key := range slices.Sorted(maps.Keys(h.Labels)) {
		labels = append(labels, key+"="+h.Labels[key])
	}
	l[summaryKey+h.Names[0]] = []string{strings.Join([]string{strings.Join(h.Names, ","), string(h.Pool),
		strings.Join(labels, ","), strconv.FormatBool(h.Removed)}, "\t")}
	for _, address := range h.Names[1:] {
		if address = hostaddr.Normalize(address); address != h.Names[0] {
			l[addressKey+address+","+h.Names[0]] = []string{""}
		}
	}
}

// parseSummary shares the maps of labels, because many hosts have the same.
func parseSummary(value string, labels map[string]map[string]string) Summary {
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
	return Summary{strings.Split(names, ","), statement.PoolName(pool), labels[text], removed == "true"}
}

func keyPrefix(key statement.Key) string {
	sum := sha256.Sum256([]byte(key))
	return fmt.Sprintf("%s%x,", sshKey, sum[:8])
}

func linesOf(hosts []Host, pools []policy.NamePattern) (lines, error) {
	all := lines{}
	for _, pattern := range pools {
		all[poolKey+string(pattern)] = []string{""}
	}
	for _, h := range hosts {
		all.addSummary(h.Summary)
		if h.Pool == "" {
			for _, key := range h.Keys {
				all[keyPrefix(key)+h.Names[0]] = []string{""}
			}
		}
		names := strings.Join(h.Names, ",")
		for _, proof := range h.Proofs {
			text, err := json.Marshal(proof)
			if err != nil {
				return nil, err
			}
			all[names] = append(all[names], string(text))
		}
	}
	return all, nil
}

// Replace replaces all hosts and patterns of pools, and closes the store.
func (s *Store) Replace(hosts []Host, pools []policy.NamePattern) error {
	all, err := linesOf(hosts, pools)
	if err != nil {
		return err
	}
	return s.replace(all)
}

// Update replaces some saved hosts with others, replaces the patterns of pools, and closes the store.
func (s *Store) Update(before, after []Host, pools []policy.NamePattern) error {
	oldPools, err := s.Pools()
	if err != nil {
		return err
	}
	old, err := linesOf(before, oldPools)
	if err != nil {
		return err
	}
	now, err := linesOf(after, pools)
	if err != nil {
		return err
	}
	return s.change(old, now)
}

// keysAfter returns the rest of the keys that start with one of the prefixes, sorted.
func keysAfter[T ~string](s *Store, prefixes ...string) (all []T, err error) {
	for _, prefix := range prefixes {
		found, err := s.read(prefix)
		if err != nil {
			return nil, err
		}
		for key := range found {
			all = append(all, T(strings.TrimPrefix(key, prefix)))
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// Pools returns the patterns of the pools.
func (s *Store) Pools() ([]policy.NamePattern, error) {
	return keysAfter[policy.NamePattern](s, poolKey)
}

// Summaries returns the hosts whose names start with a prefix, in any order.
func (s *Store) Summaries(prefix string) ([]Summary, error) {
	all, err := s.summaries(prefix)
	for i := 0; err == nil && s.NeedsReplace() && i < len(all); i++ {
		err = s.completeSummary(&all[i])
	}
	return all, err
}

func (s *Store) summaries(prefix string) (all []Summary, err error) {
	found, err := s.read(summaryKey + prefix)
	labels := map[string]map[string]string{}
	for _, values := range found {
		all = append(all, parseSummary(values[0], labels))
	}
	return all, err
}

// Named returns the saved ones among some hosts.
func (s *Store) Named(names ...statement.HostName) (all []Summary, err error) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		found, err := s.summaries(string(name) + " ")
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// AnsweringTo returns the hosts that ssh may mean by some names or addresses, with or without a port.
func (s *Store) AnsweringTo(asked ...string) ([]Summary, error) {
	var names []statement.HostName
	var prefixes []string
	for _, one := range asked {
		whole, bare := hostaddr.Spellings(one)
		names = append(names, statement.HostName(bare))
		prefixes = append(prefixes, addressKey+whole+",", addressKey+bare+",")
	}
	slices.Sort(prefixes)
	others, err := keysAfter[statement.HostName](s, slices.Compact(prefixes)...)
	if err != nil {
		return nil, err
	}
	return s.Named(append(names, others...)...)
}

// WithKeys returns the hosts outside pools that have one of some SSH host keys.
func (s *Store) WithKeys(keys []statement.Key) ([]Summary, error) {
	var prefixes []string
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		prefixes = append(prefixes, keyPrefix(key))
	}
	names, err := keysAfter[statement.HostName](s, prefixes...)
	if err != nil {
		return nil, err
	}
	return s.Named(names...)
}

// Proofs returns the proofs of some hosts, one host after the other. It skips damaged lines.
func (s *Store) Proofs(hosts ...Summary) (proofs []statement.Proof, err error) {
	for _, h := range hosts {
		names := strings.Join(h.Names, ",")
		found, err := s.read(names + " ")
		if err != nil {
			return nil, err
		}
		proofs = appendProofs(proofs, found[names])
	}
	return proofs, nil
}

// AllProofs is Proofs for every host. It does not depend on the order of the lines, so it also reads a damaged file.
func (s *Store) AllProofs() (proofs []statement.Proof, err error) {
	all, err := s.read("")
	for key, values := range all {
		name, _, _ := strings.Cut(key, ",")
		// A host that no longer verified, and was then replaced by Update, leaves its proofs behind.
		if summary := all[summaryKey+name]; !strings.HasPrefix(key, "~") && (summary == nil || strings.HasPrefix(summary[0], key+"\t")) {
			proofs = appendProofs(proofs, values)
		}
	}
	return proofs, err
}

func appendProofs(proofs []statement.Proof, texts []string) []statement.Proof {
	for _, text := range texts {
		if proof, err := statement.ParseProof([]byte(text)); err == nil {
			proofs = append(proofs, proof)
		}
	}
	return proofs
}

// Enrolled returns the hosts saved in a directory whose names start with a prefix, without removed ones, sorted. It is
// for suggestions and file names. A file that cannot be read has no hosts.
func Enrolled(dir, prefix string) []Summary {
	s, err := Open(dir)
	if err != nil {
		return nil
	}
	defer s.Close()
	all, _ := s.Summaries(prefix)
	all = slices.DeleteFunc(all, func(h Summary) bool { return h.Removed })
	slices.SortFunc(all, func(a, b Summary) int { return strings.Compare(a.Names[0], b.Names[0]) })
	return all
}
