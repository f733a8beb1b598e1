// Package hoststore keeps all that a client has verified about hosts. Reading or changing one host costs the same in a
// fleet of any size. It verifies no signatures itself.
//
// Brokers cannot replace what is lost here: a lying one would leave out removals and newer keys, and break-glass runs
// without any. So every line has a checksum, and the store is kept twice. Either copy repairs the other. If both are
// damaged, it refuses until the user resets it.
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
	// Hosts must be changed with ReplaceHost. A removed host outside pools stays, so that nothing older takes its name.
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
	Revision uint64           `json:"revision"` // of the policy at the removal; the machine learns of no later one

	Pool      statement.PoolName `json:"pool"`
	Labels    map[string]string  `json:"labels"`
	Addresses []string           `json:"addresses"`
	Keys      []statement.Key    `json:"keys"` // of its sshd
}

// State is what the client knows about the fleet as a whole.
type State struct {
	Progress Progress
	Pools    []policy.NamePattern // they only make ssh ask about a host that has enrolled since
	// Addresses is the policy's host_addresses that the Names of the saved hosts follow.
	Addresses map[statement.HostName][]string `json:",omitempty"`
	// Listed is the newest policy revision under which the whole list was verified; 0 if it never was.
	Listed uint64
	// KnewFleet says that some whole list was saved. Releases before 0.3.0 did so without setting Listed.
	KnewFleet bool
	// PoolsListed is the time of the newest enrolment in a pool, as of the last list of which every host was accepted.
	// Brokers accept an enrolment only in the minute after it was signed, so an older one was on that list, or its host
	// had left. This keeps brokers from bringing a past host back, without a line for each host that ever left.
	PoolsListed statement.Time
	// PrunedUntil is the time up to which removals of pools' hosts were dropped.
	PrunedUntil statement.Time
	// ChangedAt is when a host or a pool last changed.
	ChangedAt time.Time
}

// Progress says how up to date the saved hosts are.
type Progress struct {
	Revision uint64          `json:"revision"` // of the policy at that time
	Position api.LogPosition `json:"position"` // the changes before it have been fetched
	Version  statement.Hash  `json:"version"`  // of the last whole list, if brokers send versions
	IsLarge  bool            `json:"large"`    // the saved hosts may be only some of the enrolled ones
}

// State returns the saved state.
func (s *Store) State() State { return states.Get(s, "") }

// SetState replaces it.
func (s *Store) SetState(state State) { states.Put(s, "", state) }

// ReadProgress returns the Progress that is saved in a directory.
func ReadProgress(dir string) Progress {
	s := Open(dir, nil)
	defer s.Close()
	return s.State().Progress
}

// Get returns the zero value for a missing key.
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
