// Package alerts is the commands with which operators hear of unusual use: pim-ssh alerts lists and acknowledges
// alerts, and pim-ssh notify checks the addresses to which brokers send them.
//
// Nobody can verify what these commands show, and none of it gives access.
package alerts
