// Package chunks keeps the pieces of recordings on brokers' disks, outside raft.
//
// A Store is one broker's directory:
//
//	days/DAY/HOST/GRANT/SECONDS.ID   a recording, one piece a line; the host says on which day it began
//	grants/GRANT/DAY/HOST            empty: that folder of days/ exists
//	journal/DAY.RANDOM               one line for each piece that was received on that day, by the brokers' clocks
//	keep.json, copied.json           how long pieces are kept, and how far other brokers' journals are copied
//
// Lists read only the folders of their answer. Expiry and repair read the journals, so their work follows what
// arrives and what leaves, and no time in a header has a part in them.
//
// A Cluster is a Store with the other brokers: it puts a piece on two disks, answers for all, and copies what is
// missing. Nothing here gives access or is believed: readers verify pieces against the record.
package chunks
