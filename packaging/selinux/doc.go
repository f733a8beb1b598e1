// Package selinux holds pim-ssh.cil, the SELinux module for hosts, and module.sh, which loads it when pim-ssh is
// installed. Its only Go code is tests. They check the module and our systemd units against extracts of Fedora's
// SELinux policy in testdata. TestGrantsAndBreakGlassWorkWithSELinuxEnforcing in packaging/lab runs the module under
// Debian's SELinux policy.
package selinux
