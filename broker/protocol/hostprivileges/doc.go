// Package hostprivileges defines the formats in which a host reports its standing privileges: the ways to get
// privileged access without a grant, such as sudo rules and root's SSH keys. It also shortens the list of changes that
// a grant left behind on a host, so that the list fits into a report.
//
// Each Privilege becomes one line of the host's report. Brokers raise alerts from those lines, and `pim-ssh audit
// standing` prints them. The Host type is the input of `pim-ssh policy draft`, and its methods work out what sudo
// allows on that host.
//
// Package pam/privileges collects the data. This package reads no files, and is portable. Read privilege.go first.
package hostprivileges
