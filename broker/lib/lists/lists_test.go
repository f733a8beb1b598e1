package lists

import (
	"reflect"
	"slices"
	"testing"
)

func TestListHelpersReturnExpectedResultsWithoutMutatingInput(t *testing.T) {
	isOdd := func(n int) bool { return n%2 == 1 }
	given := []int{3, 2, 3, 1, 4}
	shared := slices.Clone(given)
	for call, c := range map[string]struct{ got, want []int }{
		"Keep":                  {Keep(shared, isOdd), []int{3, 3, 1}},
		"Drop":                  {Drop(shared, isOdd), []int{2, 4}},
		"Drop of every item":    {Drop(shared[:1], isOdd), []int{}},
		"Drop from nil":         {Drop(nil, isOdd), nil},
		"Without":               {Without(shared, 3, 4, 5), []int{2, 1}},
		"AppendNew":             {AppendNew([]int{1}, shared...), []int{1, 3, 2, 4}},
		"SortedSet":             {SortedSet(shared), []int{1, 2, 3, 4}},
		"SortedSet of no items": {SortedSet(shared[:0]), nil},
		"SortedKeys":            {SortedKeys(map[int]bool{3: true, 1: false, 2: true}), []int{1, 2, 3}},
		"KeysOfBoth":            {KeysOfBoth(map[int]bool{3: true, 1: false}, map[int]bool{2: true, 3: true}), []int{1, 2, 3}},
	} {
		if !reflect.DeepEqual(c.got, c.want) {
			t.Errorf("%s returned %#v, want %#v", call, c.got, c.want)
		}
	}
	if !slices.Equal(shared, given) {
		t.Errorf("the argument changed from %v to %v", given, shared)
	}
}

func TestMapHelperReturnsTheValueThatItAddedEarlier(t *testing.T) {
	counts := map[string]*int{}
	*GetOrAdd(counts, "a") += 2
	if got := *GetOrAdd(counts, "a"); got != 2 {
		t.Errorf("the second call returned %d, want 2", got)
	}
}
