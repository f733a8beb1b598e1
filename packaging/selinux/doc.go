// Package selinux has the SELinux module of hosts, pim-ssh.cil, and module.sh, by which the packages load it. Its only
// Go code is a test that compares the module's names with Fedora's policy. TestPlatformSELinux in packaging/lab runs
// the module on Debian's.
package selinux
