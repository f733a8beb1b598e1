// Package shellescape knows the programs for which a sudo rule gives a shell, or as much.
//
// It only serves warnings: no decision depends on its list.
package shellescape
