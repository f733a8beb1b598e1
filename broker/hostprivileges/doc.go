// Package hostprivileges describes standing privileges, that is, who has privileged access to a host without a grant, in the
// formats in which a host exports them. It also fits the changes that a grant left behind into a report.
//
// A Privilege becomes an item in the host's report, from which brokers raise alerts and `pim-ssh audit standing` prints
// its table. A Host is the input of `pim-ssh policy draft`, and its methods say what sudo allows there. Package
// pam/privileges collects both; this package reads no files and builds on every system. Read privilege.go first.
package hostprivileges
