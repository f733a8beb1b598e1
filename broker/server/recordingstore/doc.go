// Package recordingstore stores the encrypted chunks of session recordings on the brokers' disks, outside raft.
//
// A Store is one broker's directory:
//
//	days/DAY/HOST/GRANT/SECONDS.ID   one recording, one chunk per line; DAY is the start date that the host reported
//	grants/GRANT/DAY/HOST            an empty file that marks the matching folder in days/
//	journal/DAY.RANDOM               one line for each chunk received on that day, by the brokers' clocks
//	keep.json, copied.json           the retention period, and how far other brokers' journals have been copied
//
// A listing reads only the folders that it returns. Expiry and repair read the journals, so their cost depends on what
// was added or removed, and they never rely on a time in a chunk's header.
//
// A Cluster combines a Store with the other brokers. It writes each chunk to two disks, answers queries from all of
// them, and copies missing chunks. Nothing here grants access or is trusted: readers verify chunks against their hashes
// in the audit log. Read store.go first, then cluster.go.
package recordingstore
