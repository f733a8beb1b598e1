// Package report is pim-ssh report: one month of the record as one HTML page without scripts.
//
// month.go counts the events, page.go arranges the figures, and page.html shows them. html/template escapes all text.
package report
