// Package forecast estimates how many days remain until a broker's disk is full, at the growth rate of the last week.
//
// It measures the whole file system, because the broker stops granting access no matter which program filled it. It
// never frees space or refuses a write: package storage handles a disk that is almost full. Read forecast.go.
package forecast
