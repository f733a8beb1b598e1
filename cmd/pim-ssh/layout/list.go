package layout

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// rowsPerPage is the number of rows on one page of a list. It is small so that pages render and refresh quickly.
const rowsPerPage = 50

// List is one page of the rows that match a search and some filters. Put {{template "list-controls" .}} above its rows,
// and {{template "list-end" .}} below them.
type List[T any] struct {
	Rows       []T
	Matches    []T // the matching rows of all pages
	Path       string
	Search     string
	Filters    []Filter
	Total      int // the number of rows before searching and filtering
	IsNarrowed bool
	Pager      Pager
}

// Facet is a property by which rows can be filtered.
type Facet[T any] struct {
	Name, Label string // the query parameter, and the label on the page
	Of          func(T) string
}

// Filter is a menu above a list, with which the user filters the rows by one property (a Facet).
type Filter struct {
	Name, Label, Chosen string
	Options             []string
}

// NewList returns one page of the rows that match query. A row must contain every word of the q parameter, ignoring
// case, and have the chosen value of every facet.
func NewList[T any](path string, query url.Values, all []T, text func(T) string, facets ...Facet[T]) List[T] {
	l := List[T]{Path: path, Search: strings.TrimSpace(query.Get("q")), Total: len(all)}
	rows := slices.Clone(all)
	kept := url.Values{}

	for _, facet := range facets {
		chosen := query.Get(facet.Name)
		values := map[string]bool{chosen: true}
		for _, row := range all {
			values[facet.Of(row)] = true
		}
		delete(values, "")
		l.Filters = append(l.Filters, Filter{facet.Name, facet.Label, chosen, lists.SortedKeys(values)})
		if chosen != "" {
			kept.Set(facet.Name, chosen)
			rows = slices.DeleteFunc(rows, func(row T) bool { return facet.Of(row) != chosen })
		}
	}

	if words := slices.Compact(slices.Sorted(strings.FieldsSeq(strings.ToLower(l.Search)))); len(words) > 0 {
		kept.Set("q", l.Search)
		rows = slices.DeleteFunc(rows, func(row T) bool {
			has := strings.ToLower(text(row))
			return slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(has, word) })
		})
	}

	l.Matches = rows
	l.IsNarrowed = len(kept) > 0
	skip := min(SkipOf(query), max(len(rows)-1, 0)/rowsPerPage*rowsPerPage) // the list may have shrunk
	l.Rows = rows[skip:min(skip+rowsPerPage, len(rows))]
	l.Pager = NewPager(path, kept, skip, len(l.Rows), rowsPerPage, len(rows))
	return l
}

// Pager holds the position and navigation links of a paged list.
type Pager struct {
	First, Last, All int // the numbers in "51 to 100 of 230"; the first item is 1
	Start, Previous  string
	Next             string
}

// SkipOf returns the URL's "skip" parameter, which is the number of list items before the requested page.
func SkipOf(query url.Values) int {
	skip, _ := strconv.ParseUint(query.Get("skip"), 10, 30) // an invalid value means the first page
	return int(skip)
}

// NewPager returns the Pager for one page of a list. For the page with items 101 to 120 of 120, at 50 per page, skip is
// 100, shown is 20, size is 50 and all is 120. Pass a size of 0 if pages differ in size.
func NewPager(path string, query url.Values, skip, shown, size, all int) Pager {
	link := func(skip int) string {
		query.Set("skip", strconv.Itoa(max(skip, 0)))
		return path + "?" + query.Encode()
	}

	p := Pager{First: skip + 1, Last: skip + shown, All: all}
	if skip > 0 {
		p.Start = link(0)
	}
	if skip > 0 && size > 0 {
		p.Previous = link(skip - size)
	}
	if p.Last < all {
		p.Next = link(p.Last)
	}
	return p
}

// NewSummaryList returns one page of a list of requests or grants, with filters for user, role and risk. Render its
// rows with {{template "summaries" .Rows}}.
func NewSummaryList(path string, query url.Values, all []requestview.Summary, more ...Facet[requestview.Summary]) List[requestview.Summary] {
	return NewList(path, query, all, requestview.Summary.SearchText, append([]Facet[requestview.Summary]{
		{"person", "User", func(s requestview.Summary) string { return string(s.Who) }},
		{"role", "Role", func(s requestview.Summary) string { return string(s.Role) }},
		{"risk", "Risk", func(s requestview.Summary) string { return string(s.Risk.Level) }},
	}, more...)...)
}

// Counted appends a count to a title, as in "Inbox (3)", unless it is zero.
func Counted(title string, n int) string {
	if n == 0 {
		return title
	}
	return title + " (" + strconv.Itoa(n) + ")"
}
