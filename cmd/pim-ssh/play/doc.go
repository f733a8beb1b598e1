// Package play has pim-ssh play, which shows, lists and searches recordings.
//
// source.go gathers events and pieces from brokers, package verify judges them, and show.go hands what is sound to one
// of the views: a terminal, text, a cast, a list or a search. Package screen keeps recordings from reaching the person's
// terminal. Read play.go first.
package play
