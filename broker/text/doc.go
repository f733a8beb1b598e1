// Package text is people's text at the edges of a program: files as editors and shells save them, and strings from
// outside that must be safe to show on a terminal or in a log. It decides nothing.
package text
