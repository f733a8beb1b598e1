package draft

import (
	"strings"

	"pim-ssh/broker/protocol/hostprivileges"
)

// humanAccount returns an account with one SSH key, whose comment is NAME@laptop.
func humanAccount(name string, uid uint32, groups ...string) hostprivileges.Account {
	return hostprivileges.Account{Name: name, UID: uid, GIDs: []uint32{uid}, Groups: groups, Keys: keysOf(name + "@laptop")}
}

// keysOf returns a key for each comment. Equal comments give equal keys.
func keysOf(comments ...string) []hostprivileges.Key {
	var keys []hostprivileges.Key
	for _, comment := range comments {
		keys = append(keys, hostprivileges.Key{Key: keyOf(strings.TrimSuffix(comment, "@laptop")), Comment: comment, File: "keys"})
	}
	return keys
}
