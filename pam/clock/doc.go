// Package clock is time for the host's programs: the wall clock, which root may set, and the boottime clock, which
// nobody can set.
//
// A window ends as soon as either clock has passed its end (Moment.Remaining), so setting a clock back prolongs no
// window. Event and Throttle help loops to wait and to log. The package decides nothing about grants and saves no time.
// Read clock.go first.
package clock
