// Package inventory describes who is privileged on a host without a grant, in the forms in which that leaves the host.
//
// A Privilege becomes an item of the host's report, from which brokers raise alerts and `pim-ssh standing` prints its
// table. A Host is what `pim-ssh policy draft` reads; its methods say what sudo allows there.
// pam/privileges finds both on the machine; this package reads no file, and builds on every system.
package inventory
