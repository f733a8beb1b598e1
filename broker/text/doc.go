// Package text converts between programs and what people read and type: files as editors and shells save them,
// durations, and strings from outside that must be safe to show on a terminal or in a log. It decides nothing.
package text
