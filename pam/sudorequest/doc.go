// Package sudorequest lets people ask on the host for a sudo command: it answers `pim-ssh sudo` with a code, which they confirm
// on their workstation.
//
// It chooses the role, reports the request to the brokers, and says when a grant covers the command. It gives no
// access: the person signs an ordinary request, and sudo asks the agent again through PAM.
//
// Read ask.go first. codes.go and socket.go limit what every account of the host can cause.
package sudorequest
