package fsm

import (
	"iter"
	"sync"

	"github.com/tidwall/btree"
)

// table is a sorted map that can be copied in constant time. A stored value is replaced, never changed, because copies
// share it. The zero table is empty.
type table[K ~string, V any] struct {
	copying sync.Mutex // several readers may copy at once, and a copy marks the tree's nodes as shared
	tree    btree.Map[K, V]
}

func (t *table[K, V]) len() int            { return t.tree.Len() }
func (t *table[K, V]) get(key K) (V, bool) { return t.tree.Get(key) }
func (t *table[K, V]) set(key K, value V)  { t.tree.Set(key, value) }
func (t *table[K, V]) delete(key K)        { t.tree.Delete(key) }

// at returns the zero value for a missing key.
func (t *table[K, V]) at(key K) V {
	value, _ := t.get(key)
	return value
}

// first returns the value of the least key.
func (t *table[K, V]) first() V {
	_, value, _ := t.tree.Min()
	return value
}

// values iterates in the order of the keys. The table must not change meanwhile.
func (t *table[K, V]) values() iter.Seq[V] { return t.from("") }

// from is values, starting at the first key that is not less than first.
func (t *table[K, V]) from(first K) iter.Seq[V] {
	return func(yield func(V) bool) {
		t.tree.Ascend(first, func(_ K, value V) bool { return yield(value) })
	}
}

func (t *table[K, V]) clone() *table[K, V] {
	t.copying.Lock()
	defer t.copying.Unlock()
	return &table[K, V]{tree: *t.tree.Copy()}
}
