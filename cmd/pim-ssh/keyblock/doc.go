// Package keyblock is pim-ssh key: it blocks keys that may be stolen, lists them, and lifts blocks.
//
// It only finds the keys that a name means; brokers and hosts decide who may block them. It sits below cmd/pim-ssh, and
// has one file.
package keyblock
