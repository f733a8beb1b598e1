// Package hoststore saves on disk what a client has verified about hosts. The cost of reading or changing one host does
// not grow with the size of the fleet. The package verifies no signatures itself.
//
// The store is more than a cache, because lost data cannot safely be fetched again. A compromised broker could leave
// out removals and newer keys, and break-glass access must work without brokers. So every line has a checksum, and
// there are two copies of the store, each of which can repair the other. If both are damaged, reads fail until the user
// resets the store.
//
// Read tables.go and hosts.go first, which define what is stored. files.go opens and saves the store, sorted.go defines
// the file format, and legacy.go imports the files of earlier releases.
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
	// RemovedTokens maps the name of a removed pool host to the time at which its enrolment token was issued. If
	// several machines with that name were removed, it holds the latest such time.
	RemovedTokens Table[statement.HostName, statement.Time] = "token:"
	// LeftPool holds the hosts that have left their pool since the last full host list (see State.PoolsListed). The
	// value is the host's enrolment time, so that a broker cannot present the same enrolment again.
	LeftPool Table[statement.HostName, statement.Time] = "left:"
	// Rejected is the set of hosts whose data from a broker failed verification. The client fetches these hosts again
	// later.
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
	// Pools holds the pools' name patterns, such as web-*. Their only use is to let ssh recognise the name of a pool
	// host that the client has not fetched yet.
	Pools []policy.NamePattern
	// Addresses is the policy's host_addresses at the time when the saved hosts' Names were last updated.
	Addresses map[statement.HostName][]string `json:",omitempty"`
	// Listed is the newest policy revision under which the whole list was verified; 0 if it never was.
	Listed uint64
	// KnewFleet says that a full host list was saved at some time. Releases before 0.3.0 did so without setting Listed.
	KnewFleet bool
	// PoolsListed is a cutoff: the client refuses an unknown pool host whose enrolment is older. This keeps brokers
	// from bringing back a host that has left, without the client having to remember every such host.
	//
	// The value is the time of the newest pool enrolment in the last full host list that was accepted completely.
	// Brokers accept an enrolment only within a minute of signing, so a host with an older enrolment was either on that
	// list or had already left.
	PoolsListed statement.Time
	// Old removals of pool hosts are deleted from the store. PrunedUntil is the latest expiry time (NotAfter) among the
	// deleted removals.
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
