package api

import "pim-ssh/broker"

var errOutOfOrder = &broker.Error{Kind: broker.Invalid, Hint: "try another broker: PIM_SSH_BROKER=HOST:PORT",
	Msg: "the broker's answer is malformed or out of order"}

// pagedList is a sorted list that a broker serves in pages. K is the type of the key that it is sorted by.
type pagedList[T, K any] struct {
	fetch   func(after K) (items []T, more bool, err error)
	key     func(T) K
	compare func(a, b K) int
}

// each calls the take function for every item after the given key, and stops at the first error. Keys must increase,
// and only the last page may be empty. So a broker cannot make the caller loop, or mistake a partial list for the
// whole.
func (l pagedList[T, K]) each(after K, take func(T) error) error {
	for {
		items, more, err := l.fetch(after)
		if err != nil {
			return err
		}
		for _, item := range items {
			if l.compare(l.key(item), after) <= 0 {
				return errOutOfOrder
			}
			if err := take(item); err != nil {
				return err
			}
			after = l.key(item)
		}
		if !more {
			return nil
		}
		if len(items) == 0 {
			return errOutOfOrder
		}
	}
}

// all returns the whole list.
func (l pagedList[T, K]) all() ([]T, error) {
	var found []T
	var first K
	if err := l.each(first, func(item T) error {
		found = append(found, item)
		return nil
	}); err != nil {
		return nil, err
	}
	return found, nil
}

// AllPages returns the whole of a list that a broker serves in pages, sorted by a key. It refuses pages that are out of
// order.
func AllPages[T, K any](fetch func(after K) (items []T, more bool, err error), key func(T) K, compare func(a, b K) int) ([]T, error) {
	return pagedList[T, K]{fetch, key, compare}.all()
}
