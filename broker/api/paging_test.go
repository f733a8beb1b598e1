package api

import (
	"cmp"
	"errors"
	"slices"
	"testing"
)

func TestPaginationReturnsCompleteListOrError(t *testing.T) {
	type page struct {
		items []int
		more  bool
	}
	for name, test := range map[string]struct {
		pages map[int]page // by the key after which they begin
		want  []int
		err   error
	}{
		"an empty list":                    {pages: map[int]page{0: {}}},
		"three pages, the last one empty":  {pages: map[int]page{0: {[]int{1, 2}, true}, 2: {[]int{5}, true}}, want: []int{1, 2, 5}},
		"an empty page that promises more": {pages: map[int]page{0: {[]int{1}, true}, 1: {nil, true}}, err: errOutOfOrder},
		"a page that comes again":          {pages: map[int]page{0: {[]int{1}, true}, 1: {[]int{1}, true}}, err: errOutOfOrder},
		"keys that fall within a page":     {pages: map[int]page{0: {[]int{2, 1}, false}}, err: errOutOfOrder},
	} {
		got, err := pagedList[int, int]{key: func(n int) int { return n }, compare: cmp.Compare[int],
			fetch: func(after int) ([]int, bool, error) { return test.pages[after].items, test.pages[after].more, nil },
		}.all()
		if !slices.Equal(got, test.want) || !errors.Is(err, test.err) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}
