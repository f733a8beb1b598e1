// Package text handles text that users read and type. It decodes files as editors and shells save them, parses and
// formats sizes, and escapes untrusted strings so that they are safe to show on a terminal or in a log. It makes no
// access decisions. Read display.go first.
package text
