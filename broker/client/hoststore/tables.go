// Package hoststore saves on disk what a client has verified about hosts. It can read or change one host without
// loading the whole fleet. The package verifies no signatures itself.
//
// The store is more than a cache, because lost data cannot safely be fetched again. A compromised broker could leave out
// removals and newer keys, and break-glass access must work without brokers. So the lines of data have checksums, and
// there are two copies of the store, each of which can repair the other. If both are damaged, reads fail until the user
// resets the store.
//
// Read tables.go and hosts.go first, which define what is stored. files.go opens and saves the store, sorted.go defines
// the file format, and legacy.go imports the files of earlier releases.
package hoststore

import (
	"cmp"
	"encoding/json/v2"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Table is a map in a store, named by the prefix of its keys. Its values are saved as JSON.
type Table[K ~string, V any] string

const (
	// Hosts holds the saved hosts by name. Change it only with ReplaceHost. A non-pool host stays in the table after
	// its removal, so that a broker cannot present an older enrolment for the same name.
	Hosts Table[statement.HostName, *Host] = "host:"
	// Removals has operators' removals, by the machine's identity.
	Removals Table[statement.Key, *statement.Proof] = "removal:"
	// FormerHosts has, for each name, the machine that was removed last.
	FormerHosts Table[statement.HostName, Former] = "former:"
	// RemovedTokens maps the name of a removed pool host to the time at which its enrolment token was issued. If
	// several machines with that name were removed, it holds the latest such time.
	RemovedTokens Table[statement.HostName, statement.Time] = "token:"
	// LeftPool maps the name of each host that has left its pool to the time of the host's enrolment. The client uses
	// that time to refuse the same enrolment if a broker presents it again. Hosts that left before the last full host
	// list are covered by State.PoolsListed instead.
	LeftPool Table[statement.HostName, statement.Time] = "left:"
	// Rejected is the set of hosts whose data from a broker failed verification. The client fetches these hosts again
	// later.
	Rejected Table[statement.HostName, bool] = "rejected:"

	states Table[string, State] = "state"
)

// Former describes a removed machine. It is saved because custodians may still need break-glass access to the machine.
// If the client never saw the machine's enrolment, Pool, Labels, Addresses and Keys are empty.
type Former struct {
	Identity statement.Key    `json:"identity"`
	By       statement.Person `json:"by"`
	At       statement.Time   `json:"at"`
	Why      string           `json:"why"`
	// Revision is the number of the policy revision that was current when the machine was removed. The machine has
	// received no later revision.
	Revision uint64 `json:"revision"`

	Replaced  statement.Key      `json:"replaced,omitzero"` // the machine's identity before this one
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
	// Addresses is a copy of the policy's host_addresses setting, as it was last applied to the saved hosts. The client
	// compares it with the current policy to find hosts whose addresses have changed.
	Addresses map[statement.HostName][]string `json:",omitempty"`
	// Listed is the policy revision under which the client last verified the full list of hosts, or 0 if it never did.
	Listed uint64
	// KnewFleet is true if the client has ever saved the full list of hosts. The Listed field is not enough to tell,
	// because releases before 0.3.0 did not set it.
	KnewFleet bool
	// PoolsListed keeps brokers from bringing back a pool host that has left. The client refuses an unknown pool host
	// that enrolled before this time, and so need not remember every host that ever left.
	//
	// The time is updated whenever the client fetches the full host list and accepts every host in it. It becomes the
	// time of the newest pool enrolment in that list. A host that enrolled earlier was either in the list or had
	// already left. Its enrolment cannot have arrived later, because brokers accept an enrolment only within a minute
	// of signing.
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
	Version  statement.Hash  `json:"version"`  // the hash of the last full host list; zero if the brokers send no such hash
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
