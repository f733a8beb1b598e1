package fsm

import (
	"iter"
	"sync"

	"github.com/tidwall/btree/v2"
)

// table is a sorted map that can be copied in constant time. A stored value is replaced, never changed, because copies
// share it.
//
// It is an interface to keep the tree out of State's type. Go compiles a generic type's methods again in every package
// that can reach the type, and for the tree that takes about a second per package.
type table[K ~string, V any] interface {
	len() int
	get(key K) (V, bool)
	set(key K, value V)
	delete(key K)
	// at returns a key's value, or the zero value if the key is missing.
	at(key K) V
	// first returns the value whose key sorts first.
	first() V
	// values iterates in the order of the keys. The table must not change meanwhile.
	values() iter.Seq[V]
	// from iterates over the values in key order, skipping the keys that sort before the given key.
	from(first K) iter.Seq[V]
	clone() table[K, V]
}

func newTable[K ~string, V any]() table[K, V] { return &treeTable[K, V]{} }

type treeTable[K ~string, V any] struct {
	// Cloning writes to the tree, to mark its nodes as shared. This lock is needed because several readers may clone
	// the table at once.
	copying sync.Mutex
	tree    btree.Map[K, V]
}

func (t *treeTable[K, V]) len() int            { return t.tree.Len() }
func (t *treeTable[K, V]) get(key K) (V, bool) { return t.tree.Lookup(key) }
func (t *treeTable[K, V]) set(key K, value V)  { t.tree.Set(key, value) }
func (t *treeTable[K, V]) delete(key K)        { t.tree.Delete(key) }
func (t *treeTable[K, V]) values() iter.Seq[V] { return t.from("") }
func (t *treeTable[K, V]) at(key K) V          { return t.tree.Get(key) }

func (t *treeTable[K, V]) first() V {
	_, value, _ := t.tree.Front()
	return value
}

func (t *treeTable[K, V]) from(first K) iter.Seq[V] {
	return func(yield func(V) bool) {
		t.tree.Ascend(first)(func(_ K, value V) bool { return yield(value) })
	}
}

func (t *treeTable[K, V]) clone() table[K, V] {
	t.copying.Lock()
	defer t.copying.Unlock()
	return &treeTable[K, V]{tree: *t.tree.Clone()}
}
