// Package report is pim-ssh audit report: one month of privileged access as a single HTML page without scripts.
//
// It only counts and lays out what package audit has read and verified. Read month.go (the counting) first, then page.go
// and report.html.
package report
