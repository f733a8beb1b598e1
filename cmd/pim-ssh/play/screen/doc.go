// Package screen reads what a hostile program wrote to a terminal.
//
// No escape sequence of a recording is ever passed on. A grid keeps the terminal's cells in memory, and obeys a list of
// sequences for colours, cursor movement and erasing. Screen draws those cells behind a margin, so a recording cannot
// reach the lines above it or write one that looks like the player's. Buffer hands the
// cells to a page, as text and classes. Lines turns the same bytes into text for a search.
//
// Memory is bounded whatever the input is. Read parser.go first, then grid.go.
package screen
