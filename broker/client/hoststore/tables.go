// Package hoststore keeps all that a client has verified about hosts. Reading or changing one host costs the same in a
// fleet of any size. It verifies no signatures itself.
//
// Lost data cannot be recovered from the brokers: a lying broker would leave out removals and newer keys, and
// break-glass runs without brokers. So every line has a checksum, and the store is kept twice. Either copy can repair
// the other. If both are damaged, reads fail until the user resets the store.
//
// Read tables.go and hosts.go first, which have the content. files.go opens and saves it, sorted.go is the format, and
// legacy.go imports the files of earlier releases.
package hoststore

import (
	"cmp"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Table is a map in a store, named by the prefix of its keys. Its values are saved as JSON.
type Table[K ~string, V any] string

const (
	// Hosts holds the saved hosts, and must be changed only with ReplaceHost. A removed non-pool host is kept, so that
	// an older enrolment cannot take its name.
	Hosts Table[statement.HostName, *Host] = "host:"
	// Removals has operators' removals, by the machine's identity.
	Removals Table[statement.Key, *statement.Proof] = "removal:"
	// FormerHosts has, for each name, the machine that was removed last.
	FormerHosts Table[statement.HostName, Former] = "former:"
	// RemovedTokens has, for each name in a pool, when the newest token of a removed machine was issued.
	RemovedTokens Table[statement.HostName, statement.Time] = "token:"
	// LeftPool has the enrolment time of each host that was seen to leave its pool after State.PoolsListed.
	LeftPool Table[statement.HostName, statement.Time] = "left:"
	// Rejected has the hosts about which a broker showed something that did not verify. They are fetched again.
	Rejected Table[statement.HostName, bool] = "rejected:"

	states Table[string, State] = "state"
)

// Former is a removed machine, which custodians may still need to reach. If the client never saw it enrolled, it has
// only the fields of the removal.
type Former struct {
	Identity statement.Key    `json:"identity"`
	By       statement.Person `json:"by"`
	At       statement.Time   `json:"at"`
	Why      string           `json:"why"`
	// The policy revision at the time of removal, which is the last revision that the machine knows.
	Revision uint64 `json:"revision"`

	Pool      statement.PoolName `json:"pool"`
	Labels    map[string]string  `json:"labels"`
	Addresses []string           `json:"addresses"`
	Keys      []statement.Key    `json:"keys"` // the SSH host keys
}

// State is what the client knows about the fleet as a whole.
type State struct {
	Progress Progress
	Pools    []policy.NamePattern // the pools' name patterns; only used to make ssh look up newly enrolled hosts
	// Addresses is the policy's host_addresses at the time when the saved hosts' Names were last updated.
	Addresses map[statement.HostName][]string `json:",omitempty"`
	// Listed is the newest policy revision under which the whole list was verified; 0 if it never was.
	Listed uint64
	// KnewFleet says that a full host list was saved at some time. Releases before 0.3.0 did so without setting Listed.
	KnewFleet bool
	// PoolsListed is the time of the newest pool enrolment in the last full list whose hosts were all accepted. Brokers
	// accept an enrolment only within a minute of signing, so a host with an older enrolment was either on that list or
	// had left. This keeps brokers from bringing back a past host, without storing every host that ever left.
	PoolsListed statement.Time
	// PrunedUntil is the time up to which removals of pools' hosts were dropped.
	PrunedUntil statement.Time
	// ChangedAt is when a host or a pool last changed.
	ChangedAt time.Time
}

// Progress says how up to date the saved hosts are.
type Progress struct {
	Revision uint64          `json:"revision"` // the policy revision at the last fetch
	Position api.LogPosition `json:"position"` // all changes before this position have been fetched
	Version  statement.Hash  `json:"version"`  // the version of the last full list, if brokers send versions
	IsLarge  bool            `json:"large"`    // the saved hosts may be only some of the enrolled ones
}

// State returns the saved state.
func (s *Store) State() State { return states.Get(s, "") }

// SetState replaces the saved state.
func (s *Store) SetState(state State) { states.Put(s, "", state) }

// ReadProgress returns the Progress that is saved in a directory.
func ReadProgress(dir string) Progress {
	s := Open(dir, nil)
	defer s.Close()
	return s.State().Progress
}

// Get returns the value for a key, or the zero value if the key is missing.
func (t Table[K, V]) Get(s *Store, key K) V { return t.decode(s, s.get(string(t)+string(key))) }

// All returns the whole table.
func (t Table[K, V]) All(s *Store) map[K]V {
	all := map[K]V{}
	for key, text := range s.list(string(t)) {
		all[K(key[len(t):])] = t.decode(s, text)
	}
	return all
}

// Put sets a key, which must not contain control characters.
func (t Table[K, V]) Put(s *Store, key K, value V) {
	text, err := json.Marshal(value, json.Deterministic(true), json.OmitZeroStructFields(true))
	s.Err = cmp.Or(s.Err, err)
	t.set(s, key, string(text))
}

// Delete removes a key.
func (t Table[K, V]) Delete(s *Store, key K) { t.set(s, key, "") }

func (t Table[K, V]) set(s *Store, key K, text string) {
	if full := string(t) + string(key); s.get(full) != text {
		s.pending[full] = text
	}
}

func (Table[K, V]) decode(s *Store, text string) (value V) {
	if text != "" {
		s.Err = cmp.Or(s.Err, json.Unmarshal([]byte(text), &value))
	}
	return value
}
