// Package selinux holds pim-ssh.cil, the SELinux module for hosts, and module.sh, which loads it when pim-ssh is
// installed. The only Go code is a test that compares the names in the module with Fedora's SELinux policy.
// TestPlatformSELinux in packaging/lab runs the module under Debian's SELinux policy.
package selinux
